/** Runs a plan's loads on one cluster, and records what happens to its members and its clients. */
import { totalmem } from 'node:os';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { MemoryUse } from '../../../bench/servers/control-group.ts';
import { pick } from '../../support/pick.ts';
import type { ClusterMember } from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';
import type { LoadContext } from './calls.ts';
import { startClients } from './client-process.ts';
import { DISCONNECTED, GrpcConnection, OK, sendAndFreeze, TIMED_OUT } from './clients.ts';
import { MIB, RECOVERY_MS } from './cluster.ts';
import { compactRepeatedly } from './compactions.ts';
import { burdenFollower } from './follower.ts';
import { type Condition, LOADS, type Plan } from './plan.ts';
import { withPriority } from './priority.ts';
import { type ProbeReport, probesOf, type RunningProbes, startProbes } from './probes.ts';
import { hasProxyFailed, type Route, type Routes, withRoutes } from './routes.ts';
import type { Stage } from './stage.ts';
import { type Outcome, type ProbeTimes, timesText } from './verdict.ts';

/** The errors that docs/limits.md announces. */
const REFUSAL = /too many requests|request timed out|does not fit into the member's memory/;
/** A member that installs a snapshot ends the ranges that it sends in chunks. */
const ENDED_BY_SNAPSHOT = /was ended because this member is installing a snapshot/;
/** The limits that refuse a request or a new connection. The others close a connection that is in use. */
const REFUSING_LIMITS = new Set(['connections', 'pending-requests', 'response-size', 'watches', 'leases']);
/** A control must leave a fifth of the limit unused. */
const CONTROL_SHARE = 0.8;
/** etcd would take whatever a large limit allows, which the machine may not have. */
const CONTROL_MIB_MAX = totalmem() / MIB / 2;
const NOTE_MS = 3000;

export interface TrialOptions {
  readonly loadMs: number;
  /** The trial of a control ends as soon as the control has failed to serve the load. */
  readonly isControl: boolean;
  /** It also ends once this holds. */
  readonly isExcuse?: (probes: ProbeTimes) => boolean;
  /** For a control: the counts of the build's trial. */
  readonly goals?: ReadonlyMap<string, number>;
  readonly note: (what: string) => void;
}

export interface TrialOutcome extends Outcome {
  /** By load and status. */
  readonly counts: ReadonlyMap<string, number>;
}

interface Client {
  hurry?(): void;
  close(): void;
}

export class Trial {
  readonly #plan: Plan;
  readonly #stage: Stage;
  readonly #options: TrialOptions;
  readonly #random: SeededRandom;
  readonly #clients: Client[] = [];
  /** By load and status. */
  readonly #counts = new Map<string, number>();
  readonly #failures = new Set<string>();
  readonly #violations = new Set<string>();
  readonly #unserved = new Set<string>();
  readonly #probes = new Map<string, number>();
  /** The members that have closed a connection of a load, and those that have ended a read for a snapshot. */
  readonly #disconnecting = new Set<string>();
  readonly #installing = new Set<string>();
  /** Resolves when the rest of the loads cannot change the verdict. */
  readonly #decided = Promise.withResolvers<void>();
  /** The follower with the stalled clients. */
  #burdened: ClusterMember | undefined;
  #running: RunningProbes | undefined;
  /** Counts the kills by the trial itself. */
  #crashes = 0;
  #peak = 'not sampled';
  /** While draining, the clients await their last calls, so that a call that starves cannot pass for served. */
  #phase: 'loading' | 'draining' | 'closed' = 'loading';

  constructor(plan: Plan, stage: Stage, options: TrialOptions) {
    this.#plan = plan;
    this.#stage = stage;
    this.#options = options;
    this.#random = new SeededRandom(plan.seed);
  }

  async run(): Promise<TrialOutcome> {
    const { cluster } = this.#stage;
    const { isControl, note } = this.#options;
    const leader = await cluster.leader(RECOVERY_MS);
    const delays = monitorEventLoopDelay({ resolution: 50 });
    delays.enable();
    this.#watchMembers();
    const noting = isControl ? undefined : setInterval(() => void this.#noteUse(), NOTE_MS);
    try {
      await withPriority(note, () => withRoutes(this.#plan, this.#stage, (routes) => this.#load(leader, routes)));
      note([...this.#counts].map(([what, count]) => `${count} ${what}`).join('; ') || 'no call has ended');
      if (!isControl) await this.#checkMembers().catch((error: unknown) => this.#fail(messageOf(error)));
    } finally {
      clearInterval(noting);
      delays.disable();
    }
    return {
      failures: [...this.#failures],
      violations: [...this.#violations],
      unserved: Array.from(this.#unserved, (what) => `${this.#counts.get(what)} × ${what}`),
      probes: this.#probes,
      counts: this.#counts,
      figures: `peak ${this.#peak}; ${timesText(this.#probes)}; the clients stood still for up to ${Math.round(delays.max / 1e6)} ms`,
    };
  }

  #watchMembers(): void {
    const { cluster } = this.#stage;
    const { isControl, note } = this.#options;
    const { memoryMib } = this.#plan;
    const allowedMib = Math.round(isControl ? Math.min(memoryMib * CONTROL_SHARE, CONTROL_MIB_MAX) : memoryMib);
    cluster.watchPeak(({ name, ...use }) => {
      this.#peak = `${useText(use)} on ${name}`;
      if (use.anonymousBytes + use.socketBytes <= allowedMib * MIB) return;
      if (this.#failures.size === 0) note(`${name} has ${useText(use)}`);
      this.#fail(`${name} has used over ${allowedMib} MiB`);
    });
    this.#watchExits();
  }

  #watchExits(): void {
    const crashes = this.#crashes;
    const onExit = (name: string, code: number | null): void => {
      if (crashes === this.#crashes)
        this.#fail(`${name} has died ${code === null ? 'of a signal' : `with status ${code}`}`);
    };
    for (const { name, server } of this.#stage.cluster.members) void server.exited().then((code) => onExit(name, code));
  }

  async #crashAfter(write: () => Promise<unknown>): Promise<void> {
    const { cluster } = this.#stage;
    await this.#running?.finish();
    // A restart resets the counters.
    if (!this.#options.isControl) for (const member of cluster.running) await this.#checkRefusals(member);
    await write();
    // Members that start after the trial's end would never be stopped.
    if (this.#phase === 'closed') throw new Error('the trial has ended');
    this.#crashes++;
    this.#options.note('killing all members');
    await cluster.crash();
    this.#watchExits();
  }

  async #load(leader: ClusterMember, routes: Routes): Promise<void> {
    const { cluster, disks, tls } = this.#stage;
    const { loadMs, note } = this.#options;
    // In the order of their roles, so that a control gets each load at a member with the same role.
    const members = [leader, ...cluster.members.filter((member) => member !== leader)];
    const paused = this.#has('paused-follower') ? members[1] : undefined;
    const slow = this.#has('slow-disk') ? pick(this.#random, members) : undefined;
    this.#burdened = this.#has('stalled-clients') ? members[1] : undefined;
    const serving = members.filter((member) => member !== paused && member !== this.#burdened);
    note(`${leader.name} leads; paused: ${paused?.name ?? 'none'}; slow disk: ${slow?.name ?? 'none'}`);
    const probes = await startProbes(
      serving.flatMap((member) => probesOf(member, routes(member).grpcUrl)),
      tls?.authority.cert,
      (report) => this.#recordProbe(report),
    );
    this.#clients.push(probes);
    this.#running = probes;
    const heal = slow && disks?.inject(slow.name, 'slow');
    const resume = (): void => paused?.server.signal('SIGCONT');
    const drain = (): void => {
      if (this.#phase !== 'loading') return;
      this.#phase = 'draining';
      resume();
      heal?.();
      for (const client of this.#clients) client.hurry?.();
    };
    paused?.server.signal('SIGSTOP');
    const timers = [setTimeout(resume, loadMs / 2), setTimeout(drain, loadMs)];
    const compactions = this.#has('compactions')
      ? compactRepeatedly(this.#contextOf('compactions', leader))
      : undefined;
    const loads = this.#plan.loads.map((name) => {
      // A load goes to one member, so that this member gets all of it.
      const member = pick(this.#random, serving);
      return LOADS[name](this.#contextOf(name, member, routes(member)));
    });
    if (this.#burdened !== undefined) loads.push(this.#burden(leader, this.#burdened));
    const ended = Promise.all([compactions, Promise.all(loads).then(drain).then(probes.finish)]);
    await Promise.race([ended, this.#decided.promise]).catch((error: unknown) => this.#fail(messageOf(error)));
    for (const timer of timers) clearTimeout(timer);
    drain();
    if (this.#failures.size > 0 && !this.#options.isControl) await Promise.race([this.#noteUse(), sleep(NOTE_MS)]);
    this.#phase = 'closed';
    for (const client of this.#clients.splice(0)) client.close();
  }

  #burden(leader: ClusterMember, follower: ClusterMember): Promise<void> {
    return burdenFollower({
      cluster: this.#stage.cluster,
      leader,
      follower,
      writing: this.#contextOf('writers', leader),
      stalling: { ...this.#contextOf('stalled clients', follower), isOver: () => this.#phase === 'closed' },
      hasFrozenClients: this.#has('frozen-clients'),
      note: this.#options.note,
    });
  }

  #has(condition: Condition): boolean {
    return this.#plan.conditions.includes(condition);
  }

  #fail(what: string): void {
    this.#failures.add(what);
    this.#decided.resolve();
  }

  #own<T extends Client>(create: () => T): T {
    // Ends a load that is still opening connections.
    if (this.#phase === 'closed') throw new Error('the trial has ended');
    const client = create();
    this.#clients.push(client);
    return client;
  }

  #contextOf(name: string, member: ClusterMember, route?: Route): LoadContext {
    const direct = this.#stage.targetOf(member);
    const target = { ...direct, url: route?.grpcUrl ?? direct.url };
    this.#options.note(`${name} on ${member.name}`);
    const record = (status: string): void => {
      if (this.#phase === 'closed') return;
      if (status === DISCONNECTED) this.#disconnecting.add(member.name);
      if (ENDED_BY_SNAPSHOT.test(status) && !this.#options.isControl) this.#installing.add(member.name);
      else this.#record(name, status, REFUSAL.test(status) || status === DISCONNECTED || status === TIMED_OUT);
    };
    const served = `${name}: ${OK}`;
    const goal = this.#options.goals?.get(served) ?? 0;
    const goalEndMs = performance.now() + 2 * this.#options.loadMs;
    return {
      random: new SeededRandom(this.#random.uint32()),
      memoryMib: this.#plan.memoryMib,
      hasProxy: this.#has('proxy'),
      record,
      note: this.#options.note,
      crashAfter: (write) => this.#crashAfter(write),
      isOver: () => this.#phase !== 'loading',
      isBehind: () =>
        this.#phase !== 'closed' && performance.now() < goalEndMs && (this.#counts.get(served) ?? 0) < goal,
      connect: (pace) => this.#own(() => new GrpcConnection(target, pace)),
      freezeGateway: (path, body) => this.#own(() => sendAndFreeze(direct, path, body)).responded,
      loadGateway: async (load) => {
        const input = { ...load, url: route?.gatewayUrl ?? direct.url, ca: this.#stage.tls?.authority.cert };
        await this.#own(() => {
          const clients = startClients(new URL('gateway-process.ts', import.meta.url), input, record);
          return { ...clients, hurry: clients.finish };
        }).ended;
      },
    };
  }

  #recordProbe({ name, member, isSmall, isRouted, ms, status }: ProbeReport): void {
    if (this.#phase === 'closed') return;
    this.#probes.set(name, Math.max(ms, this.#probes.get(name) ?? 0));
    if (this.#options.isExcuse?.(this.#probes) === true) this.#decided.resolve();
    if (status === undefined) return;
    // A proxy gives idle connections to other clients, so its probe may need a new one, which a full member refuses.
    const isReconnecting = isRouted && this.#has('proxy') && status === DISCONNECTED;
    if (isReconnecting) this.#disconnecting.add(member);
    // A small write may wait for a slow disk until it times out.
    const isDocumented = isSmall
      ? this.#has('slow-disk') && status.includes('timed out')
      : REFUSAL.test(status) || status === TIMED_OUT || isReconnecting;
    if (ENDED_BY_SNAPSHOT.test(status) && !this.#options.isControl) this.#installing.add(member);
    else this.#record(`probe "${name}" of ${member}`, status, isDocumented);
  }

  /** Adds the consumers of the fullest member to the timeline. */
  async #noteUse(): Promise<void> {
    const { cluster } = this.#stage;
    const bytesOf = (member: ClusterMember): number => {
      const { anonymousBytes, socketBytes } = cluster.memoryOf(member);
      return anonymousBytes + socketBytes;
    };
    const member = cluster.members.reduce((a, b) => (bytesOf(b) > bytesOf(a) ? b : a));
    const charged = useText(cluster.memoryOf(member));
    const used = await cluster.samples(member, 'quorate_memory_used_bytes').catch(() => []);
    const entries = Array.from(used, ([name, bytes]) => `${name} ${Math.round(bytes / MIB)}`);
    if (entries.length > 0) this.#options.note(`${member.name} has ${charged}: ${entries.join(', ')}`);
  }

  #record(name: string, status: string, isDocumented: boolean): void {
    if (this.#phase === 'closed') return;
    const what = `${name}: ${status}`;
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + 1);
    if (status === OK || this.#unserved.has(what)) return;
    this.#options.note(`first ${what}`);
    this.#unserved.add(what);
    if (!isDocumented) this.#violations.add(what);
    if (this.#options.isControl) this.#decided.resolve();
  }

  async #checkMembers(): Promise<void> {
    const { cluster } = this.#stage;
    for (const { name, server } of cluster.members) {
      const warnings = server
        .logTail(200)
        .split('\n')
        .filter((line) => !line.includes('"level":"info"'));
      const lastOfEach = new Map(warnings.map((line) => [/"msg":"[^"]*/.exec(line)?.[0] ?? line, line]));
      for (const line of [...lastOfEach.values()].slice(-8)) this.#options.note(`${name} logged ${line.slice(0, 400)}`);
    }
    const hashes = await eventually(
      'equal revisions',
      async () => (this.#failures.size > 0 ? [] : cluster.hashes()),
      RECOVERY_MS,
    );
    if (new Set(hashes).size > 1) this.#fail('the members have different data');
    for (const member of cluster.running) await this.#checkRefusals(member);
  }

  /** HAProxy 2.6 resets stream 0 if a call expires before it was forwarded. The controls judge that expiry. */
  #isProxyAtFault({ server }: ClusterMember): boolean {
    const lines = server.logTail(1000).match(/"limit":"protocol".*/g);
    const hasExpired = [...this.#unserved].some((what) => what.endsWith(TIMED_OUT));
    return this.#has('proxy') && hasExpired && lines?.every((line) => line.includes('RST_STREAM on stream 0')) === true;
  }

  /** HAProxy's bug hits etcd and earlier releases too, by chance. A control that escapes it therefore proves nothing. */
  #judgeDisconnections(member: ClusterMember): void {
    if (!this.#has('proxy') || !hasProxyFailed(this.#stage, member)) {
      this.#violations.add(`${member.name} has disconnected a client below the limit on connections`);
      return;
    }
    this.#options.note(`HAProxy has ended a connection to ${member.name} with INTERNAL_ERROR`);
    this.#disconnecting.delete(member.name);
    // The counts do not tell which member a lost call went to.
    if (this.#disconnecting.size > 0) return;
    for (const what of this.#unserved) if (what.endsWith(DISCONNECTED)) this.#unserved.delete(what);
  }

  async #checkRefusals(member: ClusterMember): Promise<void> {
    const { cluster } = this.#stage;
    const refusals = await cluster.samples(member, 'quorate_client_refusals_total');
    for (const [limit, count] of refusals) {
      if (count === 0) continue;
      const what = `${member.name} has reached the limit "${limit}"`;
      this.#options.note(`${what} ${count} times`);
      // The end of the round closes connections during their handshake.
      if (member === this.#burdened || limit === 'handshake') continue;
      // A member may close stopped watchers. Any other client reports its own disconnection.
      if (limit === 'memory' && this.#plan.loads.includes('stopped-watchers')) continue;
      if (limit === 'protocol' && this.#isProxyAtFault(member)) continue;
      if (!REFUSING_LIMITS.has(limit))
        this.#violations.add(`${member.name} has closed ${count} connections for the limit "${limit}"`);
      // A refused watch leaves its stream open, so a client that discards the responses does not notice.
      if (limit === 'watches') {
        this.#counts.set(what, count);
        this.#unserved.add(what);
      }
    }
    if (this.#disconnecting.has(member.name) && refusals.get('connections') === 0) this.#judgeDisconnections(member);
    if (this.#installing.has(member.name) && (await cluster.snapshotsReceived(member)) === 0)
      this.#violations.add(`${member.name} has ended a read for a snapshot, and has received none`);
  }
}

function useText({ anonymousBytes, socketBytes }: MemoryUse): string {
  return `${Math.round(anonymousBytes / MIB)} MiB + ${Math.round(socketBytes / MIB)} in sockets`;
}
