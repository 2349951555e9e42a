/**
 * The phases of a run: a workload with faults, a quiet period in which the cluster must recover, and a final restart.
 */
import { isLinearizable } from '../../support/linearizable.ts';
import { areDifferencesKnown, strayLeaseId } from '../checks/inherited.ts';
import { checkState, heldBy } from '../checks/process-state.ts';
import { type Shared, SimClient } from '../workload/sim-client.ts';
import { heal, scheduleFaults } from './faults.ts';
import { restoreModel, restoreNode } from './restored.ts';
import type { SimNode } from './sim-node.ts';
import type { SimWorld } from './sim-world.ts';
import { require, Violation } from './violation.ts';

/** Without faults, a member must serve again and respond to a request within this time. */
const SERVES_WITHIN_MS = 5000;
/** A cluster also has to elect a leader, possibly after some members have timed out, and catch up its last member. */
const CLUSTER_SERVES_WITHIN_MS = 20_000;
/**
 * Operations that were in flight when the faults ended finish within this time. A request times out after 7 s, and some
 * operations make several.
 */
const SETTLES_WITHIN_MS = 25_000;
/** With clock reads this slow, the duration of a compaction grows with the number of reads. */
const SLOW_CLOCK_READ_MS = 1;
const SLOW_SETTLES_WITHIN_MS = 40_000;
/** The extra time to replay sliced writes, per millisecond of pause between slices. */
const SLOW_WRITES_FACTOR_MS = 1500;
/** The worst-case duration of a disk operation. */
const FAILS_WITHIN_MS = 5000;
const WATCHES_LEVEL_WITHIN_MS = 5000;
/** A removed member must exit within this time if it can reach a peer that knows of the removal. */
const LEFT_WITHIN_MS = 15_000;
/** An expired lease must be revoked within this time. It allows for the 500 ms expiry poll and one retry after 7 s. */
const LEASE_GONE_WITHIN_MS = 9000;
/** A sync or commit that begins during one of these faults ends up to OUTLASTS_MS after it. */
const OUTLASTING = new Set(['verySlow', 'databaseVerySlow', 'longCommits']);
const OUTLASTS_MS = 12_000;
/** A scrub finds the damage, the repair backs off, and the member waits in vain for a state before it gives up its log. */
const REPAIRS_WITHIN_MS = 40_000;
const POLL_MS = 50;
const LAST_DOWN_MS = 100;

export class Scenario {
  readonly #world: SimWorld;
  readonly #shared: Shared = { slots: new Map(), registers: new Map() };
  readonly #clients: readonly SimClient[];
  /** Makes the final checks. */
  readonly #auditor: SimClient;

  constructor(world: SimWorld) {
    this.#world = world;
    const { clients } = world.plan;
    this.#clients = clients.map((plan, at) => new SimClient(world, at + 1, plan, this.#shared));
    this.#auditor = new SimClient(world, clients.length + 1, { operations: [] }, this.#shared);
  }

  async run(): Promise<void> {
    const world = this.#world;
    await this.#restore();
    for (const node of world.nodes) node.start();
    scheduleFaults(world, this.#clients);
    let running = this.#clients.length;
    const finished = this.#clients.map(async (client) => {
      await client.run().catch((error: unknown) => world.failed(Violation.of(error)));
      running--;
    });
    const done = Promise.all(finished);
    await Promise.race([done, world.sleep(world.plan.knobs.horizonMs, 'horizon')]);
    await world.sleep(Math.max(0, world.plan.knobs.horizonMs - world.nowMs), 'horizon');
    world.line('faults stop');
    world.announcements.checkExpected();
    await heal(world, this.#clients);
    // An operation that began during the faults can still fail and end the process.
    if (world.nodes.some(({ process }) => process?.hadFault === true))
      await world.sleep(FAILS_WITHIN_MS, 'last failures');
    await this.#until(() => !world.damage.isUnrepaired, REPAIRS_WITHIN_MS + this.#withinMs, 'damage stays');
    await this.#until(
      () => !world.damage.isUnrecovered,
      REPAIRS_WITHIN_MS + this.#withinMs,
      'intact data is not served',
    );
    world.damage.checkForFalseAlarms();
    if (await this.#awaitsOperator()) return world.marks.hit('awaitsOperator');
    await this.#serves();
    const settlesMs = world.plan.knobs.lookCostMs > SLOW_CLOCK_READ_MS ? SLOW_SETTLES_WITHIN_MS : SETTLES_WITHIN_MS;
    await Promise.race([done, this.#until(() => running === 0, settlesMs, 'requests hang')]);
    await this.#left();
    await this.#progress();
    await this.#leasesEnd();
    await this.#watchesLevel();
    await this.#differencesKnown();
    await this.#audit();
    await this.#restart();
    await this.#serves();
    await this.#progress();
    await this.#watchesLevel();
    await this.#audit();
    this.#checkRegisters();
    this.#countUnknown();
  }

  async #restore(): Promise<void> {
    const { nodes, roster, log, marks, plan } = this.#world;
    const { restored } = plan.knobs;
    if (restored === undefined) return;
    marks.hit('restored');
    const { reference } = log;
    restoreModel(reference, roster, restored.changes);
    for (const [at, node] of nodes.entries()) {
      if (at === restored.emptyFounder) marks.hit('emptyFounder');
      else await restoreNode(node, reference, roster, strayLeaseId(plan.knobs.strayLeases?.[at]));
    }
  }

  async #until(holds: () => boolean, withinMs: number, rule: string): Promise<void> {
    const deadlineMs = this.#world.nowMs + withinMs;
    while (!holds()) {
      require(this.#world.nowMs < deadlineMs, rule, () => `not within ${withinMs} ms`);
      await this.#world.sleep(POLL_MS, 'wait');
    }
  }

  /** Whether a loss beyond the limits of unaided recovery has left its member waiting. The run then ends. */
  async #awaitsOperator(): Promise<boolean> {
    const world = this.#world;
    const deadlineMs = world.nowMs + this.#withinMs;
    while (world.mayAwaitOperator && world.nowMs < deadlineMs) await world.sleep(POLL_MS, 'wait');
    return world.mayAwaitOperator;
  }

  /** The current members. */
  get #members(): SimNode[] {
    const { nodes, roster } = this.#world;
    return nodes.filter(({ name }) => roster.isMember(name));
  }

  #serves(): Promise<void> {
    const all = (): boolean => this.#members.every(({ serving }) => serving !== undefined);
    return this.#until(all, this.#withinMs, 'does not serve');
  }

  /**
   * Waits until removed members have learned of their removal and exited. Those that know no current member are shut
   * down.
   */
  async #left(): Promise<void> {
    const { nodes, roster } = this.#world;
    const removed = nodes.filter(({ name }) => roster.isRemoved(name));
    for (const node of removed) if (node.process?.peers.knowsMembers === false) node.retire();
    const gone = (): boolean => removed.every(({ process }) => process === undefined);
    await this.#until(gone, LEFT_WITHIN_MS, 'removed member stays');
  }

  /** Checks that a write, and a read that sees it, succeed in time. */
  async #progress(): Promise<void> {
    let done = false;
    const work = async (): Promise<void> => {
      const { kv } = this.#auditor;
      const { quotaBytes } = this.#world.plan.knobs;
      while (!(await kv.put({ kind: 'put', key: 'probe' })) && quotaBytes === 0)
        await this.#world.sleep(POLL_MS, 'wait');
      while ((await kv.range({ kind: 'range', key: 'probe' })) === undefined) await this.#world.sleep(POLL_MS, 'wait');
      done = true;
    };
    await Promise.all([work(), this.#until(() => done, this.#withinMs, 'no progress')]);
  }

  async #leasesEnd(): Promise<void> {
    const { reference } = this.#world.log;
    const { electionMs } = this.#world.plan.knobs;
    const left = reference.leasesAt(reference.index);
    const longestMs = Math.max(0, ...left.map(({ ttlSeconds }) => ttlSeconds * 1000));
    const withinMs = longestMs + electionMs + LEASE_GONE_WITHIN_MS;
    const noneLeft = (): boolean => left.every(({ to }) => to < Infinity);
    await this.#until(noneLeft, withinMs, 'leases do not expire');
  }

  async #differencesKnown(): Promise<void> {
    if (this.#world.plan.knobs.damage?.ignoresNotes === true) return;
    const areKnown = (): boolean => areDifferencesKnown(this.#members.flatMap(({ serving }) => serving?.member ?? []));
    await this.#until(areKnown, this.#withinMs, 'agreement is wrong or unknown');
  }

  async #watchesLevel(): Promise<void> {
    const behind = (): string[] => this.#clients.flatMap(({ watches }) => watches.behind());
    await this.#until(() => behind().length === 0, WATCHES_LEVEL_WITHIN_MS + this.#outlastsMs, 'watches stay behind');
  }

  /** Waits until all members have the same applied index. */
  #level(): Promise<void> {
    const { log } = this.#world;
    const applied = (node: SimNode): number => node.serving?.member?.server.applyLoop.appliedIndex ?? 0;
    const all = (): boolean => this.#members.every((node) => applied(node) === log.reference.index);
    return this.#until(all, this.#withinMs, 'members stay behind');
  }

  /**
   * Each member must release everything at some moment. Proposals that were lost with a leader have to time out first.
   * The moments may differ: with a slow CPU, periodic comparisons always keep one of the members hashing.
   */
  async #idle(): Promise<void> {
    const busy = new Set(this.#world.nodes);
    const held = (): string | undefined => {
      let first: string | undefined;
      for (const node of busy) {
        // A member that is down may start during the wait.
        if (node.serving === undefined) continue;
        const what = heldBy(node.serving);
        if (what === undefined) busy.delete(node);
        first ??= what;
      }
      return first;
    };
    const deadlineMs = this.#world.nowMs + SETTLES_WITHIN_MS;
    for (let what = held(); what !== undefined; what = held()) {
      require(this.#world.nowMs < deadlineMs, 'held on to', () => what ?? '');
      await this.#world.sleep(POLL_MS, 'wait');
    }
  }

  get #withinMs(): number {
    const { largeWrites } = this.#world.plan.knobs;
    const slowMs = (largeWrites?.pauseMs ?? 0) * SLOW_WRITES_FACTOR_MS;
    return slowMs + this.#outlastsMs + (this.#world.nodes.length === 1 ? SERVES_WITHIN_MS : CLUSTER_SERVES_WITHIN_MS);
  }

  /** For how long a slow disk can still delay a member after the faults have stopped. */
  get #outlastsMs(): number {
    const { faults } = this.#world.plan;
    return faults.some((fault) => fault.kind === 'diskTrouble' && OUTLASTING.has(fault.trouble)) ? OUTLASTS_MS : 0;
  }

  /** Reads all client-visible state once more and compares it with the model. */
  async #audit(): Promise<void> {
    const { kv, upkeep, leases } = this.#auditor;
    const all = { kind: 'range', key: '\0', end: '\0' } as const;
    await kv.range(all);
    await kv.range({ ...all, back: 5 });
    await upkeep.hash(undefined);
    await upkeep.hash(5);
    await leases.leases();
    await this.#level();
    await this.#idle();
    for (const { name, serving } of this.#members) {
      require(serving !== undefined, 'does not serve', () => `${name} died without a fault`);
      checkState(serving, this.#world.log.reference);
    }
  }

  async #restart(): Promise<void> {
    const world = this.#world;
    const { lastRestart } = world.plan.knobs;
    const members = this.#members;
    const before = members.map(({ process }) => process);
    for (const node of members) {
      if (lastRestart === 'stop') node.stop(LAST_DOWN_MS);
      else node.crash(lastRestart === 'powerLoss', LAST_DOWN_MS);
    }
    const ended = (): boolean => members.every(({ process }, at) => process !== before[at]);
    await this.#until(ended, this.#withinMs, 'does not end');
  }

  #checkRegisters(): void {
    for (const [key, history] of this.#shared.registers) {
      require(isLinearizable(history), 'not linearizable', () => `${key}: ${JSON.stringify(history)}`);
    }
  }

  #countUnknown(): void {
    const { log, marks, unknownTags } = this.#world;
    for (const tag of unknownTags) marks.hit(log.appliedOf(tag) === undefined ? 'unknownLost' : 'unknownApplied');
  }
}
