import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { initialCluster } from '../../scripts/cluster/member-process.ts';
import { Cluster, type MemberStatus } from '../support/cluster.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { etcdToolPath } from '../support/real-etcd.ts';
import { type Command, type ServerKind, ServerProcess } from '../support/server-process.ts';
import { WallClock } from './machine/wall-clock.ts';
import { SmallVolume } from './machine/small-volume.ts';
import { type Address, CLEAR, CLIENTS, type LinkCondition, type Network } from './network/network.ts';

export interface ClusterOptions {
  readonly kind: ServerKind;
  /** What the first members run in place of `kind`: `etcd`, or the path of another release's command. */
  readonly mixed?: readonly string[] | undefined;
  readonly members: number;
  readonly network: Network;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** The directory for the logs, one file per member. */
  readonly directory: string;
  readonly flags?: readonly string[];
  /** The first member's data is on a volume that can be filled, if this machine can mount one. */
  readonly smallVolume?: boolean;
  /** Members talk to each other over TLS, with certificates that they generate. */
  readonly peerTls?: boolean | undefined;
}

/** A member does not become ready while the cluster has no leader. */
const READY_MS = 120_000;
const STATUS_MS = 800;

export class Member {
  readonly name: string;
  readonly address: Address;
  readonly dataDir: string;
  /** The volume of the data directory, if a fault can fill it. */
  readonly volume: SmallVolume | undefined;
  readonly clock: WallClock;
  /** Bypasses the links, for the checks. */
  readonly client: RawClient;
  server: ServerProcess | undefined;
  id = 0n;
  /** SIGSTOP was sent and SIGCONT was not. */
  paused = false;

  constructor(name: string, address: Address, dataDir: string, volume: SmallVolume | undefined) {
    this.name = name;
    this.address = address;
    this.dataDir = dataDir;
    this.volume = volume;
    this.clock = new WallClock(`${dataDir}-clock`);
    this.client = new RawClient(address.directEndpoint);
  }

  get running(): boolean {
    return this.server?.running === true;
  }

  async stop(): Promise<void> {
    this.client.close();
    await this.server?.stop();
    this.volume?.remove();
  }
}

/** Members as processes, with links between them that a test controls. */
export class FaultCluster extends Cluster<Member> {
  readonly options: ClusterOptions;
  readonly members: Member[] = [];
  readonly #root: string;
  #names = 0;

  private constructor(options: ClusterOptions, root: string) {
    super();
    this.options = options;
    this.#root = root;
  }

  static async start(options: ClusterOptions): Promise<FaultCluster> {
    const cluster = new FaultCluster(options, await mkdtemp(join(tmpdir(), 'quorate-faults-data-')));
    return cluster.bootstrap(async () => {
      for (let i = 0; i < options.members; i++) cluster.members.push(await cluster.prepare());
      await Promise.all(cluster.members.map((member) => cluster.launch(member, 'new')));
      await cluster.leader();
    });
  }

  get network(): Network {
    return this.options.network;
  }

  get running(): Member[] {
    return this.members.filter(({ running }) => running);
  }

  /** Allocates addresses and a directory for a member that has not been added yet. */
  async prepare(): Promise<Member> {
    const name = `m${++this.#names}`;
    const lookup = (): number | undefined => this.members.find((member) => member.name === name)?.server?.pid;
    const placed = await this.network.place(name, lookup);
    const secured = (url: string): string => (this.options.peerTls === true ? url.replace('http:', 'https:') : url);
    const address = { ...placed, peerUrl: secured(placed.peerUrl), listenPeerUrl: secured(placed.listenPeerUrl) };
    const dataDir = join(this.#root, name);
    const volume = this.options.smallVolume === true && this.#names === 1 ? SmallVolume.mount(dataDir) : undefined;
    return new Member(name, address, volume === undefined ? dataDir : join(dataDir, 'data'), volume);
  }

  /** Starts a member for the first time, and resolves when it is ready. */
  async launch(member: Member, state: 'new' | 'existing'): Promise<void> {
    const { mixed, heartbeatMs, electionMs, flags = [], directory } = this.options;
    const { listenPeerUrl, peerUrl, listenClientUrl } = member.address;
    const initial = initialCluster(this.members.map(({ name, address }) => ({ name, ...address })));
    const own = commandOf(mixed?.[this.members.indexOf(member)] ?? this.options.kind);
    member.server = ServerProcess.prepare(this.network.command(member.name, own), {
      name: member.name,
      dataDir: member.dataDir,
      readyTimeoutMs: READY_MS,
      logPath: join(directory, `${member.name}.log`),
      env: own.kind === 'quorate' ? member.clock.env : {},
      member: { clientUrl: listenClientUrl, peerUrl, listenPeerUrl, initialCluster: initial, state },
      flags: [
        `--heartbeat-interval=${heartbeatMs}`,
        `--election-timeout=${electionMs}`,
        ...(this.options.peerTls === true ? ['--peer-auto-tls'] : []),
        ...flags,
      ],
    });
    await member.server.restart();
    const { header } = await member.client.status({ timeoutMs: 10_000 });
    member.id = header.member_id;
  }

  /** Restarts a member that has exited, and resolves when it is ready. */
  async restart(member: Member): Promise<void> {
    member.paused = false;
    await member.server?.restart();
  }

  async kill(member: Member): Promise<void> {
    member.paused = false;
    await member.server?.kill();
  }

  pause(member: Member): void {
    member.paused = true;
    member.server?.signal('SIGSTOP');
  }

  resume(member: Member): void {
    member.paused = false;
    member.server?.signal('SIGCONT');
  }

  /** Stops a member permanently. */
  async drop(member: Member): Promise<void> {
    this.members.splice(this.members.indexOf(member), 1);
    await member.stop();
    await rm(member.dataDir, { recursive: true, force: true });
  }

  /** The leader of the highest term that any running member reports. Does not wait for one. */
  async probablyLeader(): Promise<Member | undefined> {
    const results = await Promise.allSettled(this.running.map((member) => this.statusOf(member)));
    const known = results.flatMap((result) =>
      result.status === 'fulfilled' && result.value.leader !== 0n ? [result.value] : [],
    );
    const [newest] = known.sort((a, b) => Number(b.term - a.term));
    return this.running.find(({ id }) => id === newest?.leader);
  }

  protected async statusOf({ id, client }: Member): Promise<MemberStatus & { readonly term: bigint }> {
    const { leader, raftTerm } = await client.status({ timeoutMs: STATUS_MS });
    return { id, leader, term: raftTerm };
  }

  /** Sets what happens to bytes from any of `from` to any of `to`. */
  link(from: readonly Member[], to: readonly Member[], condition: LinkCondition): void {
    for (const { name } of from) {
      for (const other of to) if (other.name !== name) this.network.set(name, other.name, condition);
    }
  }

  /** Clears the faults of all links. */
  heal(): void {
    this.link(this.members, this.members, CLEAR);
    for (const { name } of this.members) {
      this.network.set(CLIENTS, name, CLEAR);
      this.network.set(name, CLIENTS, CLEAR);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()));
    await this.network.close();
    await rm(this.#root, { recursive: true, force: true });
  }
}

function commandOf(server: string): Command {
  if (server === 'etcd')
    return { kind: 'etcd', file: etcdToolPath('etcd'), args: ['--logger=zap', '--log-level=info'] };
  return server === 'quorate' ? quorateCommand() : { kind: 'quorate', file: server, args: [] };
}
