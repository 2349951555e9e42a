/** One round of the memory campaign: a random mix of loads and faults on members with a memory limit. */
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { Worker } from 'node:worker_threads';
import { SeededRandom } from '#core/base/random.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { pick } from '../../support/pick.ts';
import type { ClusterMember } from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';
import type { FaultType, Round } from '../campaign.ts';
import { DISCONNECTED, GrpcConnection, OK, type Target } from './clients.ts';
import { anonymousBytes, LimitedCluster } from './cluster.ts';
import { DATA, getOf, type LoadContext, type LoadName, LOADS, PUT, putOf, RANGE } from './loads.ts';

const MIB = 1024 ** 2;
const LIMITS_MIB = [256, 512, 2048];
const CONDITIONS = ['tls', 'backup', 'slow-disk', 'paused-follower'] as const;
/** A busy machine must not cause an election, and the loads must not reach the quota. */
const FLAGS = ['--election-timeout=10000', `--quota-backend-bytes=${8 * 1024 ** 3}`];
/** The errors that docs/limits.md announces. */
const REFUSAL = /too many requests|request timed out|does not fit into the member's memory/;
/** The limits that refuse a request or a new connection. The others close a connection that is in use. */
const REFUSING_LIMITS = new Set(['connections', 'pending-requests', 'response-size', 'watches']);
const SAMPLE_MS = 50;
const NOTE_MS = 4000;
const RECOVERY_MS = 180_000;

type Condition = (typeof CONDITIONS)[number];

export interface MemoryOptions {
  /** Each is random by default. */
  readonly memoryMib?: number | undefined;
  readonly members?: number | undefined;
  /** Names of loads and conditions. */
  readonly only?: readonly string[] | undefined;
  readonly loadMs: number;
  /** False omits the checks that need a machine on which clients keep their pace. Default: true. */
  readonly isTimed?: boolean;
}

interface Plan {
  readonly memoryMib: number;
  readonly members: number;
  readonly loads: readonly LoadName[];
  readonly conditions: readonly Condition[];
}

function planOf(random: SeededRandom, { memoryMib, members, only }: MemoryOptions): Plan {
  const names = Object.keys(LOADS) as LoadName[];
  const known: readonly string[] = [...names, ...CONDITIONS];
  const unknown = only?.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unknown load "${unknown}"; choose from: ${known.join(', ')}`);
  const drawn = [
    ...Array.from({ length: 2 + random.below(4) }, () => pick(random, names)),
    ...CONDITIONS.filter(() => random.below(3) === 0),
  ];
  const chosen = new Set<string>(only ?? drawn);
  const size = members ?? pick(random, [1, 3]);
  if (size < 3) chosen.delete('paused-follower');
  if (faultyDisksUnavailable() !== undefined) chosen.delete('slow-disk');
  return {
    memoryMib: memoryMib ?? pick(random, LIMITS_MIB),
    members: size,
    loads: names.filter((name) => chosen.has(name)),
    conditions: CONDITIONS.filter((name) => chosen.has(name)),
  };
}

export class MemoryFaults implements FaultType {
  readonly #options: MemoryOptions;

  constructor(options: MemoryOptions) {
    this.#options = options;
  }

  async run(round: Round): Promise<string> {
    const plan = planOf(round.random, this.#options);
    const { memoryMib, members, loads, conditions } = plan;
    const title = `${members} × ${memoryMib} MiB, ${[...loads, ...conditions].join(', ')}`;
    round.note(title);
    const folder = new CertificateFolder();
    const disks = conditions.includes('slow-disk') ? new FaultyDisks() : undefined;
    let cluster: LimitedCluster | undefined;
    try {
      const authority = conditions.includes('tls') ? await folder.authority('cluster') : undefined;
      const tls = authority && { authority, issued: await authority.issue('member') };
      const backup = conditions.includes('backup') ? [`--backup-to=file://${join(folder.dir, 'backup')}`] : [];
      const flags = [...FLAGS, ...backup];
      const memoryBytes = memoryMib * MIB;
      cluster = await LimitedCluster.launch({ members, memoryBytes, flags, logDir: round.directory, tls, disks });
      const trial = new Trial(round, plan, cluster, disks, authority?.cert);
      return `${title}: ${await trial.run(this.#options)}`;
    } finally {
      await cluster?.stop();
      disks?.remove();
      folder.remove();
    }
  }
}

class Trial {
  readonly #round: Round;
  readonly #plan: Plan;
  readonly #cluster: LimitedCluster;
  readonly #disks: FaultyDisks | undefined;
  readonly #ca: string | undefined;
  readonly #secureContext: Target['secureContext'];
  readonly #connections: { close(): void }[] = [];
  /** By load and status. */
  readonly #counts = new Map<string, number>();
  /** What has happened to members, and to clients. */
  readonly #failures = new Set<string>();
  readonly #violations = new Set<string>();
  /** The members that have closed a connection of a load. */
  readonly #disconnecting = new Set<ClusterMember>();
  #peakBytes = 0;
  /** The longest time for which this process, and so every client, has stood still. */
  #stalledMs = 0;
  #isOver = false;

  constructor(
    round: Round,
    plan: Plan,
    cluster: LimitedCluster,
    disks: FaultyDisks | undefined,
    ca: string | undefined,
  ) {
    this.#round = round;
    this.#plan = plan;
    this.#cluster = cluster;
    this.#disks = disks;
    this.#ca = ca;
    this.#secureContext = ca === undefined ? undefined : createSecureContext({ ca });
  }

  async run({ loadMs, isTimed = true }: MemoryOptions): Promise<string> {
    const { members } = this.#cluster;
    const { random, note } = this.#round;
    let sampledMs = performance.now();
    const sampling = setInterval(() => {
      if (!this.#isOver) this.#stalledMs = Math.max(this.#stalledMs, performance.now() - sampledMs);
      sampledMs = performance.now();
      this.#peakBytes = Math.max(this.#peakBytes, ...members.map(anonymousBytes));
    }, SAMPLE_MS);
    const noting = setInterval(() => members.map((member) => this.#noteUse(member)), NOTE_MS);
    try {
      const leader = await this.#cluster.leader(RECOVERY_MS);
      await this.#fill(leader);
      const paused = this.#has('paused-follower') ? members.find((member) => member !== leader) : undefined;
      const slow = this.#has('slow-disk') ? pick(random, members) : undefined;
      const serving = members.filter((member) => member !== paused);
      note(`${leader.name} leads; paused: ${paused?.name ?? 'none'}; slow disk: ${slow?.name ?? 'none'}`);
      const heal = slow && this.#disks?.inject(slow.name, 'slow');
      paused?.server.signal('SIGSTOP');
      const probes = serving.map((member) => this.#probe(member, slow === undefined));
      const loads = this.#plan.loads.map((name) => LOADS[name](this.#contextOf(name, serving)));
      await sleep(loadMs / 2);
      paused?.server.signal('SIGCONT');
      await sleep(loadMs / 2);
      this.#isOver = true;
      heal?.();
      for (const connection of this.#connections.splice(0)) connection.close();
      await Promise.all([...loads, ...probes]);
      note([...this.#counts].map(([what, count]) => `${count} ${what}`).join('; '));
      await this.#checkMembers();
    } finally {
      clearInterval(sampling);
      clearInterval(noting);
      for (const connection of this.#connections) connection.close();
    }
    const peak = `at most ${Math.round(this.#peakBytes / MIB)} MiB; the clients stood still for up to ${Math.round(this.#stalledMs)} ms`;
    const violations = [...this.#failures, ...(isTimed ? this.#violations : [])];
    if (violations.length > 0) throw new Error([...violations, peak].join('; '));
    return peak;
  }

  #has(condition: Condition): boolean {
    return this.#plan.conditions.includes(condition);
  }

  #targetOf({ server }: ClusterMember): Target {
    return { url: server.clientUrl, secureContext: this.#secureContext };
  }

  #own<T extends { close(): void }>(connection: T): T {
    this.#connections.push(connection);
    return connection;
  }

  async #fill(member: ClusterMember): Promise<void> {
    const connection = this.#own(new GrpcConnection(this.#targetOf(member)));
    for (const [prefix, count, bytes] of DATA) {
      const puts = Array.from({ length: count }, (_, at) => putOf(`${prefix}${at}`, bytes)).values();
      const write = async (): Promise<void> => {
        for (const put of puts) {
          const status = await connection.call(PUT, put);
          if (status !== OK) throw new Error(`cannot write ${prefix}: ${status}`);
        }
      };
      await Promise.all(Array.from({ length: Math.ceil((2 * MIB) / bytes) }, write));
    }
  }

  /** A load goes to one member, so that this member gets all of it. */
  #contextOf(name: LoadName, members: readonly ClusterMember[]): LoadContext {
    const random = new SeededRandom(this.#round.random.uint32());
    const member = pick(random, members);
    const target = this.#targetOf(member);
    this.#round.note(`${name} on ${member.name}`);
    const record = (status: string): void => {
      if (status === DISCONNECTED && !this.#isOver) this.#disconnecting.add(member);
      this.#record(name, status, REFUSAL.test(status) || status === DISCONNECTED);
    };
    return {
      random,
      record,
      isOver: () => this.#isOver,
      connect: (isSlow) => this.#own(new GrpcConnection(target, isSlow)),
      loadGateway: async (load) => {
        const workerData = { ...load, url: target.url, ca: this.#ca };
        const thread = new Worker(new URL('gateway-thread.ts', import.meta.url), { workerData }).on('message', record);
        this.#own({ close: () => void thread.terminate() });
        await once(thread, 'exit');
      },
    };
  }

  /** A small client with a connection of its own. Its writes may wait for a slow disk until they time out. */
  async #probe(member: ClusterMember, isDiskHealthy: boolean): Promise<void> {
    const connection = this.#own(new GrpcConnection(this.#targetOf(member)));
    while (!this.#isOver) {
      for (const [path, request] of [
        [RANGE, getOf('probe')],
        [PUT, putOf('probe', 100)],
      ] as const) {
        const status = await connection.call(path, request);
        this.#record('probe', status, !isDiskHealthy && status.includes('timed out'));
      }
      await sleep(200);
    }
  }

  async #noteUse(member: ClusterMember): Promise<void> {
    const used = await this.#cluster.samples(member, 'quorate_memory_used_bytes').catch(() => []);
    const entries = Array.from(used, ([name, bytes]) => `${name} ${Math.round(bytes / MIB)}`);
    if (entries.length > 0) this.#round.note(`${member.name} uses, in MiB: ${entries.join(', ')}`);
  }

  #record(name: string, status: string, isAllowed: boolean): void {
    if (this.#isOver) return;
    const what = `${name}: ${status}`;
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + 1);
    if (status !== OK && !isAllowed) this.#violations.add(what);
  }

  async #checkMembers(): Promise<void> {
    const cluster = this.#cluster;
    const isAlive = (): boolean => cluster.running.length === cluster.members.length;
    const hashes = await eventually('equal revisions', async () => (isAlive() ? cluster.hashes() : []), RECOVERY_MS);
    if (new Set(hashes).size > 1) this.#failures.add('the members have different data');
    for (const member of cluster.members) {
      if (member.server.running) await this.#checkRefusals(member);
      else this.#failures.add(`${member.name} has died`);
    }
  }

  async #checkRefusals(member: ClusterMember): Promise<void> {
    const refusals = await this.#cluster.samples(member, 'quorate_client_refusals_total');
    for (const [limit, count] of refusals) {
      // The end of the round closes connections during their handshake.
      if (count === 0 || REFUSING_LIMITS.has(limit) || limit === 'handshake') continue;
      this.#violations.add(`${member.name} has closed ${count} connections for the limit "${limit}"`);
    }
    if (this.#disconnecting.has(member) && refusals.get('connections') === 0) {
      this.#violations.add(`${member.name} has disconnected a client below the limit on connections`);
    }
  }
}
