import type { ChannelCredentials } from '@grpc/grpc-js';
import { mkdirSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { initialCluster } from '../../scripts/cluster/member-process.ts';
import { Cluster, type MemberStatus } from './cluster.ts';
import { memberHashes } from './member-hashes.ts';
import type { Address, Network } from './network/network.ts';
import { OpenNetwork } from './network/open-network.ts';
import { KEEP_ALARMS, quorateCommand } from './quorate-process.ts';
import { RawClient } from './raw-client.ts';
import { etcdCommand, etcdFlags } from './real-etcd.ts';
import { type Command, type ServerKind, ServerProcess } from './server-process.ts';
import { until } from './until.ts';
import { text } from './values.ts';
import { WriteLoop } from './write-loop.ts';

export interface MemberIdentity {
  readonly kind: ServerKind;
  readonly name: string;
  readonly peerUrl: string;
  readonly address: Address;
}

export interface ClusterMember extends MemberIdentity {
  kind: ServerKind;
  server: ServerProcess;
  /** Bypasses the network's faults. */
  readonly client: RawClient;
  /** 0 until launch() has completed. */
  id: bigint;
}

/** How the process of a member is started. */
export interface MemberSetup {
  readonly command: Command;
  readonly flags: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export type ClusterState = 'new' | 'existing';

export interface ClusterOptions {
  /** With https, the flags must name the certificates. */
  readonly peerScheme?: 'http' | 'https';
  /** Likewise. Default: https if there are `credentials`. */
  readonly clientScheme?: 'http' | 'https';
  /** For the members' clients. */
  readonly credentials?: ChannelCredentials;
  /** The cluster closes it when it stops. Default: direct connections. */
  readonly network?: Network;
  /** Applies to each start of a member. */
  readonly readyTimeoutMs?: number;
  /** Each member appends its output to NAME.log here. */
  readonly logDir?: string;
  /** The command of quorate members. Default: the current sources. */
  readonly quorate?: Command;
  /** Flags for members of one kind. */
  readonly flagsOf?: (kind: ServerKind) => readonly string[];
  /** Creates and returns the data directory of an initial member. The caller removes it. */
  readonly prepare?: (
    identity: MemberIdentity,
    initialCluster: string,
  ) => Promise<string | undefined> | string | undefined;
}

/**
 * A cluster of quorate and etcd processes. Tests call start(). A campaign extends the class, and overrides setupOf() to
 * give each member its own command, flags or environment.
 */
export class TestCluster extends Cluster<ClusterMember> {
  readonly members: ClusterMember[] = [];
  readonly network: Network;
  /** Holds the data directories. stop() removes it. */
  protected readonly root = mkdtempSync(join(tmpdir(), 'quorate-cluster-'));
  readonly #flags: readonly string[];
  readonly #options: ClusterOptions;
  /** By name. Includes members that are still starting, and so are not in `members` yet. */
  readonly #created = new Map<string, ClusterMember>();
  /** The addresses from newPeerUrl() that no member has yet, by peer URL. */
  readonly #reserved = new Map<string, Address>();
  #names = 0;
  #metadata: Readonly<Record<string, string>> = {};

  protected constructor(flags: readonly string[], options: ClusterOptions) {
    super();
    this.#flags = flags;
    this.#options = options;
    this.network = options.network ?? new OpenNetwork();
  }

  static start(
    kinds: readonly ServerKind[],
    flags: readonly string[] = [],
    options: ClusterOptions = {},
  ): Promise<TestCluster> {
    const cluster = new TestCluster(flags, options);
    return cluster.bootstrap(() => cluster.startInitialMembers(kinds, options.prepare));
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#created.values()].map(stopMember));
    await this.network.close();
    await this.removeData();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** A peer URL for a member that is yet to be added. */
  async newPeerUrl(): Promise<string> {
    const address = await this.#place(`m${this.#names + 1}`);
    this.#reserved.set(address.peerUrl, address);
    return address.peerUrl;
  }

  /** Starts a member that has already been added. It enters `members` once it serves. */
  async join(kind: ServerKind, peerUrl: string, dataDirOf?: (name: string) => string): Promise<ClusterMember> {
    const identity = await this.#identify(kind, peerUrl);
    const member = this.create(identity, [...this.members, identity], 'existing', dataDirOf?.(identity.name));
    await this.launch(member);
    this.members.push(member);
    return member;
  }

  /** Like join(), but the member enters `members` at once, so that faults can hit its start. The caller starts it. */
  async enlist(kind: ServerKind, peerUrl: string): Promise<ClusterMember> {
    const identity = await this.#identify(kind, peerUrl);
    const member = this.create(identity, [...this.members, identity], 'existing');
    this.members.push(member);
    return member;
  }

  /** Makes a stopped member start from now on as a `kind` server that joins the present members. */
  reconfigure(member: ClusterMember, kind = member.kind): void {
    member.kind = kind;
    member.server = this.#process(member, this.members, 'existing', member.server.dataDir);
  }

  /** Starts a member, and reads its ID. */
  async launch(member: ClusterMember): Promise<void> {
    await member.server.restart();
    await member.client.ready();
    member.id = await this.#idOf(member);
  }

  /** Stops a member, removes it from `members`, and deletes its data unless the caller supplied the directory. */
  async drop(member: ClusterMember): Promise<void> {
    this.members.splice(this.members.indexOf(member), 1);
    await stopMember(member);
    await rm(join(this.root, member.name), { recursive: true, force: true });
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
  hashes(): Promise<number[]> {
    return memberHashes(this.running.map(({ client }) => client));
  }

  protected setupOf({ kind }: MemberIdentity, _state: ClusterState): MemberSetup {
    const { quorate, flagsOf } = this.#options;
    const flags = [...this.#flags, ...(flagsOf?.(kind) ?? [])];
    if (kind === 'etcd') return { command: etcdCommand(), flags: etcdFlags(flags) };
    return quorate ? { command: quorate, flags } : { command: quorateCommand(), flags: [KEEP_ALARMS, ...flags] };
  }

  protected connect({ address }: MemberIdentity): RawClient {
    return new RawClient(address.directEndpoint, {}, this.#options.credentials);
  }

  /** Runs after all members have stopped. */
  protected removeData(): Promise<void> {
    return rm(this.root, { recursive: true, force: true });
  }

  protected async startInitialMembers(
    kinds: readonly ServerKind[],
    prepare?: ClusterOptions['prepare'],
  ): Promise<void> {
    const identities = await this.allocate(kinds);
    const starts = identities.map(async (identity) => {
      const member = this.create(identity, identities, 'new', await prepare?.(identity, initialCluster(identities)));
      await this.launch(member);
      return member;
    });
    // After a failure, no member may start later than stop() runs.
    await Promise.allSettled(starts);
    this.members.push(...(await Promise.all(starts)));
  }

  /** Names and addresses for initial members. */
  protected async allocate(kinds: readonly ServerKind[]): Promise<MemberIdentity[]> {
    const identities: MemberIdentity[] = [];
    for (const kind of kinds) identities.push(await this.#identify(kind, await this.newPeerUrl()));
    return identities;
  }

  /** A member that does not run yet. `initial` becomes its --initial-cluster. */
  protected create(
    identity: MemberIdentity,
    initial: readonly MemberIdentity[],
    state: ClusterState,
    dataDir?: string,
  ): ClusterMember {
    const ownDir = join(this.root, identity.name);
    if (dataDir === undefined) mkdirSync(ownDir, { mode: 0o700 });
    const server = this.#process(identity, initial, state, dataDir ?? ownDir);
    const member = { ...identity, server, client: this.connect(identity), id: 0n };
    member.client.metadata = this.#metadata;
    this.#created.set(member.name, member);
    return member;
  }

  async #identify(kind: ServerKind, peerUrl: string): Promise<MemberIdentity> {
    const name = `m${++this.#names}`;
    const address = this.#reserved.get(peerUrl) ?? { ...(await this.#place(name)), peerUrl, listenPeerUrl: peerUrl };
    this.#reserved.delete(peerUrl);
    return { kind, name, peerUrl, address };
  }

  async #place(name: string): Promise<Address> {
    const { credentials, peerScheme = 'http', clientScheme = credentials ? 'https' : 'http' } = this.#options;
    const address = await this.network.place(name, () => this.#created.get(name)?.server.pid);
    return {
      ...address,
      peerUrl: address.peerUrl.replace('http', peerScheme),
      listenPeerUrl: address.listenPeerUrl.replace('http', peerScheme),
      listenClientUrl: address.listenClientUrl.replace('http', clientScheme),
    };
  }

  #process(
    identity: MemberIdentity,
    initial: readonly MemberIdentity[],
    state: ClusterState,
    dataDir: string,
  ): ServerProcess {
    const { name, address } = identity;
    const { listenClientUrl: clientUrl, peerUrl, listenPeerUrl } = address;
    const { readyTimeoutMs, logDir } = this.#options;
    const { command, ...setup } = this.setupOf(identity, state);
    return ServerProcess.prepare(this.network.command(name, command), {
      ...setup,
      name,
      dataDir,
      readyTimeoutMs,
      logPath: logDir && join(logDir, `${name}.log`),
      member: { clientUrl, peerUrl, listenPeerUrl, initialCluster: initialCluster(initial), state },
    });
  }

  /** A new member may not accept the token yet, so a peer reports its ID. */
  async #idOf({ client, peerUrl }: ClusterMember): Promise<bigint> {
    const [other] = this.members;
    if (other === undefined || !('token' in this.#metadata)) return (await client.status()).header.member_id;
    const { members } = await other.client.memberList();
    const self = members.find(({ peerURLs }) => peerURLs.includes(peerUrl));
    if (self === undefined) throw new Error(`no member at ${peerUrl}`);
    return self.ID;
  }
}

function stopMember({ client, server }: ClusterMember): Promise<void> {
  client.close();
  return server.stop();
}

/** Writes new keys until stopped, and records which writes were acknowledged. */
export class Writer {
  readonly acknowledged: string[] = [];
  readonly #prefix: string;
  readonly #clients: () => RawClient[];
  readonly #loop: WriteLoop;

  constructor(prefix: string, clients: () => RawClient[], pace = { loops: 1, pauseMs: 0 }) {
    this.#loop = new WriteLoop((number) => this.#write(number), pace);
    this.#prefix = prefix;
    this.#clients = clients;
  }

  start(): this {
    this.#loop.start();
    return this;
  }

  async stop(): Promise<readonly string[]> {
    await this.#loop.stop();
    return this.acknowledged;
  }

  /** Returns the writes acknowledged so far that `client` lacks, or returns with another value. */
  async missing(client: RawClient): Promise<string[]> {
    const acknowledged = [...this.acknowledged];
    const { kvs } = await client.range({ key: this.#prefix, range_end: `${this.#prefix}~` });
    const found = new Map(kvs.map(({ key, value }) => [text(key), text(value)]));
    return acknowledged.filter((key) => found.get(key) !== `value ${Number(key.slice(this.#prefix.length))}`);
  }

  async #write(number: number): Promise<void> {
    const clients = this.#clients();
    const client = clients[number % clients.length];
    if (client === undefined) throw new Error('no member runs');
    const key = `${this.#prefix}${String(number).padStart(6, '0')}`;
    await client.put({ key, value: `value ${number}` }, { timeoutMs: 1500 });
    this.acknowledged.push(key);
  }
}
