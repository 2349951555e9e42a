import type { ChannelCredentials } from '@grpc/grpc-js';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { initialCluster } from '../../scripts/cluster/member-process.ts';
import { Cluster, type MemberStatus } from './cluster.ts';
import { freePort } from './free-port.ts';
import { Link, type LinkOptions } from './network/link.ts';
import { startQuorate } from './quorate-process.ts';
import { RawClient } from './raw-client.ts';
import { startEtcd } from './real-etcd.ts';
import type { Command, ServerKind, ServerProcess } from './server-process.ts';
import { until } from './until.ts';
import { text } from './values.ts';

export interface ClusterMember {
  readonly server: ServerProcess;
  readonly client: RawClient;
  readonly name: string;
  readonly peerUrl: string;
  readonly id: bigint;
}

export interface MemberIdentity {
  readonly kind: ServerKind;
  readonly name: string;
  readonly peerUrl: string;
}

export interface ClusterOptions {
  /** With https, the flags must name the certificates. */
  readonly peerScheme?: 'http' | 'https';
  /** Client URLs are https, and the members' clients use these. The flags must name the certificates. */
  readonly credentials?: ChannelCredentials;
  /** The network between the members. Default: direct connections. */
  readonly link?: LinkOptions;
  /** Applies to each start of a member. */
  readonly readyTimeoutMs?: number;
  /** Each member appends its output to NAME.log here. */
  readonly logDir?: string;
  /** The command of quorate members. Default: the current sources. */
  readonly quorate?: Command;
  /** Flags for members of one kind. */
  readonly flagsOf?: (kind: ServerKind) => readonly string[];
  /** Creates and returns the data directory of an initial member. The caller removes it. */
  readonly prepare?: (identity: MemberIdentity, initialCluster: string) => Promise<string | undefined>;
}

/** A cluster of quorate and etcd processes on loopback. */
export class TestCluster extends Cluster<ClusterMember> {
  readonly members: ClusterMember[] = [];
  readonly #flags: readonly string[];
  readonly #options: ClusterOptions;
  /** By advertised peer URL: the link behind it, and the URL on which the member listens. */
  readonly #links = new Map<string, { readonly link: Link; readonly listenPeerUrl: string }>();
  #names = 0;
  #metadata: Readonly<Record<string, string>> = {};

  private constructor(flags: readonly string[], options: ClusterOptions) {
    super();
    this.#flags = flags;
    this.#options = options;
  }

  static async start(
    kinds: readonly ServerKind[],
    flags: readonly string[] = [],
    options: ClusterOptions = {},
  ): Promise<TestCluster> {
    const cluster = new TestCluster(flags, options);
    const initialMembers: MemberIdentity[] = [];
    for (const kind of kinds) initialMembers.push(await cluster.#newInitialMember(kind));
    const initial = initialCluster(initialMembers);
    return cluster.bootstrap(async () => {
      const started = await Promise.allSettled(
        initialMembers.map(async (identity) => {
          const dataDir = await options.prepare?.(identity, initial);
          return cluster.#start(identity, initial, 'new', dataDir);
        }),
      );
      for (const result of started) if (result.status === 'fulfilled') cluster.members.push(result.value);
      const failed = started.find((result) => result.status === 'rejected');
      if (failed !== undefined) throw failed.reason;
    });
  }

  async stop(): Promise<void> {
    for (const { client } of this.members) client.close();
    await Promise.all(this.members.map(({ server }) => server.stop()));
    await Promise.all(this.peerLinks.map((link) => link.close()));
  }

  /** A peer URL for a member that is yet to be added. */
  async newPeerUrl(): Promise<string> {
    const urlOf = (port: number): string => `${this.#options.peerScheme ?? 'http'}://127.0.0.1:${port}`;
    const port = await freePort();
    if (this.#options.link === undefined) return urlOf(port);
    const link = await Link.open(port, this.#options.link);
    this.#links.set(urlOf(link.port), { link, listenPeerUrl: urlOf(port) });
    return urlOf(link.port);
  }

  /** One for each member, with the connections that the others open to it. */
  get peerLinks(): Link[] {
    return [...this.#links.values()].map(({ link }) => link);
  }

  /** Starts a member that has already been added. */
  async join(kind: ServerKind, peerUrl: string, dataDirOf?: (name: string) => string): Promise<ClusterMember> {
    const identity: MemberIdentity = { kind, name: `m${++this.#names}`, peerUrl };
    const known = this.members.map(({ name, peerUrl: url }) => ({ name, peerUrl: url }));
    const member = await this.#start(
      identity,
      initialCluster([...known, identity]),
      'existing',
      dataDirOf?.(identity.name),
    );
    this.members.push(member);
    return member;
  }

  /** Stops a member and removes it from `members`. */
  async drop(member: ClusterMember): Promise<void> {
    this.members.splice(this.members.indexOf(member), 1);
    member.client.close();
    await member.server.stop();
  }

  /** Makes all clients send this token from now on, or none if it is undefined. */
  useToken(token: string | undefined): void {
    this.#metadata = token === undefined ? {} : { token };
    for (const { client } of this.members) client.metadata = this.#metadata;
  }

  get running(): ClusterMember[] {
    return this.members.filter(({ server }) => server.running);
  }

  protected async statusOf({ id, client }: ClusterMember): Promise<MemberStatus> {
    return { id, leader: (await client.status({ timeoutMs: 1000 })).leader };
  }

  /** Makes `member` the leader. Raft abandons a transfer after one election timeout, so it may take several. */
  async moveLeader(member: ClusterMember): Promise<void> {
    await until(`${member.name} leads`, async () => {
      const leader = await this.leader();
      if (leader !== member) await leader.client.moveLeader(member.id);
      return leader === member;
    });
  }

  /** HashKV of every running member at one revision that all have. */
  async hashes(): Promise<number[]> {
    const revisions = await Promise.all(
      this.running.map(async ({ client }) => (await client.range({ key: 'any' })).header.revision),
    );
    const revision = revisions.reduce((a, b) => (a > b ? a : b));
    await Promise.all(this.running.map(({ client }) => atRevision(client, revision)));
    return Promise.all(this.running.map(async ({ client }) => (await client.hashKv(revision)).hash));
  }

  async #newInitialMember(kind: ServerKind): Promise<MemberIdentity> {
    return { kind, name: `m${++this.#names}`, peerUrl: await this.newPeerUrl() };
  }

  async #start(
    { kind, name, peerUrl }: MemberIdentity,
    initial: string,
    state: 'new' | 'existing',
    dataDir?: string,
  ): Promise<ClusterMember> {
    const flags = [...this.#flags, ...(this.#options.flagsOf?.(kind) ?? [])];
    const { readyTimeoutMs, logDir, credentials } = this.#options;
    const listenPeerUrl = this.#links.get(peerUrl)?.listenPeerUrl ?? peerUrl;
    const options = {
      name,
      member: { peerUrl, listenPeerUrl, initialCluster: initial, state },
      isSecure: credentials !== undefined,
      flags,
      ...(readyTimeoutMs !== undefined && { readyTimeoutMs }),
      ...(logDir !== undefined && { logPath: join(logDir, `${name}.log`) }),
      ...(dataDir !== undefined && { dataDir }),
    };
    const server = await (kind === 'etcd' ? startEtcd(options) : startQuorate(options, this.#options.quorate));
    const client = new RawClient(server.endpoint, {}, credentials);
    client.metadata = this.#metadata;
    return { server, client, name, peerUrl, id: await this.#idOf(client, peerUrl) };
  }

  /** A new member may not accept the token yet, so a peer reports its ID. */
  async #idOf(client: RawClient, peerUrl: string): Promise<bigint> {
    const [other] = this.members;
    if (other === undefined || !('token' in this.#metadata)) return (await client.status()).header.member_id;
    const { members } = await other.client.memberList();
    const self = members.find(({ peerURLs }) => peerURLs.includes(peerUrl));
    if (self === undefined) throw new Error(`no member at ${peerUrl}`);
    return self.ID;
  }
}

async function atRevision(client: RawClient, revision: bigint): Promise<void> {
  await until(`a member at revision ${revision}`, async () => {
    const { header } = await client.range({ key: 'any', serializable: true });
    return header.revision >= revision;
  });
}

/** Writes keys sequentially until stopped, and records which writes were acknowledged. */
export class Writer {
  readonly acknowledged: string[] = [];
  readonly #prefix: string;
  readonly #clients: () => RawClient[];
  #stopped = false;
  #ended: Promise<void> = Promise.resolve();

  constructor(prefix: string, clients: () => RawClient[]) {
    this.#prefix = prefix;
    this.#clients = clients;
  }

  start(): this {
    this.#ended = this.#run();
    return this;
  }

  async stop(): Promise<readonly string[]> {
    this.#stopped = true;
    await this.#ended;
    return this.acknowledged;
  }

  /** Returns the writes acknowledged so far that `client` cannot find. */
  async missing(client: RawClient): Promise<string[]> {
    const acknowledged = [...this.acknowledged];
    const { kvs } = await client.range({ key: this.#prefix, range_end: `${this.#prefix}~` });
    const found = new Set(kvs.map(({ key }) => text(key)));
    return acknowledged.filter((key) => !found.has(key));
  }

  async #run(): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      const clients = this.#clients();
      const client = clients[i % clients.length];
      if (client === undefined) throw new Error('no member to write to');
      const key = `${this.#prefix}${String(i).padStart(6, '0')}`;
      try {
        await client.put({ key, value: `value ${i}` }, { timeoutMs: 1500 });
        this.acknowledged.push(key);
      } catch {
        await sleep(20);
      }
    }
  }
}
