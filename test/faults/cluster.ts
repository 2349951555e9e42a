import { join } from 'node:path';
import { quorateCommand } from '../support/quorate-process.ts';
import { etcdCommand } from '../support/real-etcd.ts';
import type { Command, ServerKind } from '../support/server-process.ts';
import {
  type ClusterMember,
  type ClusterState,
  type MemberIdentity,
  type MemberSetup,
  TestCluster,
} from '../support/test-cluster.ts';
import { WallClock } from './machine/wall-clock.ts';
import { SmallVolume } from './machine/small-volume.ts';
import { CLEAR, CLIENTS, type LinkCondition, type Network } from '../support/network/network.ts';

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

export type Member = ClusterMember;

/** A cluster whose links, processes, clocks and disk space a test controls. */
export class FaultCluster extends TestCluster {
  readonly options: ClusterOptions;
  /** The members that have received SIGSTOP and no SIGCONT. */
  readonly paused = new Set<Member>();
  /** Holds the data of m1. */
  #volume: SmallVolume | undefined;

  constructor(options: ClusterOptions) {
    const { heartbeatMs, electionMs, peerTls = false, flags = [], network, directory } = options;
    const timing = [`--heartbeat-interval=${heartbeatMs}`, `--election-timeout=${electionMs}`];
    super([...timing, ...(peerTls ? ['--peer-auto-tls'] : []), ...flags], {
      network,
      peerScheme: peerTls ? 'https' : 'http',
      quorate: quorateCommand(),
      readyTimeoutMs: READY_MS,
      logDir: directory,
    });
    this.options = options;
  }

  start(): Promise<this> {
    const { members, kind, smallVolume } = this.options;
    const mountPoint = join(this.root, 'volume');
    return this.bootstrap(async () => {
      if (smallVolume === true) this.#volume = SmallVolume.mount(mountPoint);
      const kinds = Array.from({ length: members }, (_, at) => this.#mixedCommand(`m${at + 1}`)?.kind ?? kind);
      await this.startInitialMembers(kinds, (member) => this.volumeOf(member) && join(mountPoint, 'data'));
      await this.leader();
    });
  }

  /** The volume of the member's data directory, if a fault can fill it. */
  volumeOf({ name }: MemberIdentity): SmallVolume | undefined {
    return name === 'm1' ? this.#volume : undefined;
  }

  clockOf({ name }: MemberIdentity): WallClock {
    return new WallClock(join(this.root, `${name}-clock`));
  }

  /** Restarts a member that has exited, and resolves when it is ready. */
  restart(member: Member): Promise<void> {
    this.paused.delete(member);
    return member.server.restart();
  }

  kill(member: Member): Promise<void> {
    this.paused.delete(member);
    return member.server.kill();
  }

  pause(member: Member): void {
    this.paused.add(member);
    member.server.signal('SIGSTOP');
  }

  resume(member: Member): void {
    this.paused.delete(member);
    member.server.signal('SIGCONT');
  }

  /** The leader of the highest term that any running member reports. Does not wait for one. */
  async probablyLeader(): Promise<Member | undefined> {
    const results = await Promise.allSettled(this.running.map(({ client }) => client.status({ timeoutMs: STATUS_MS })));
    const known = results.flatMap((result) =>
      result.status === 'fulfilled' && result.value.leader !== 0n ? [result.value] : [],
    );
    const [newest] = known.sort((a, b) => Number(b.raftTerm - a.raftTerm));
    return this.running.find(({ id }) => id === newest?.leader);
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

  protected override setupOf(member: MemberIdentity, state: ClusterState): MemberSetup {
    const { command, flags } = super.setupOf(member, state);
    const env = member.kind === 'quorate' ? this.clockOf(member).env : {};
    return { command: this.#mixedCommand(member.name) ?? command, flags, env };
  }

  protected override removeData(): Promise<void> {
    this.#volume?.remove();
    return super.removeData();
  }

  #mixedCommand(name: string): Command | undefined {
    const server = this.options.mixed?.[Number(name.slice(1)) - 1];
    if (server === undefined) return undefined;
    if (server === 'etcd') return etcdCommand();
    return server === 'quorate' ? quorateCommand() : { kind: 'quorate', file: server, args: [] };
  }
}
