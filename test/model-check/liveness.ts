/**
 * Checks progress. All faults end, except that a minority stays down. The others run as in production: on their own
 * timers, with pre-vote and check-quorum, and with slow snapshots. Removed members exit. The cluster must then serve, or
 * be in one of the waits in waits.ts.
 */
import type { Cluster } from './cluster.ts';
import { endOf, includes, votersAfter } from './disk.ts';
import type { PlainInput, View } from './machine.ts';
import { ELECTION_TICKS } from './process.ts';
import type { Run } from './run.ts';
import { couldKeepLeading, isQuorum, waitOf, type Wait } from './waits.ts';

export type Outcome = 'serves' | Wait;
export type Outcomes = Partial<Record<Outcome, number>>;

/** In election timeouts: before a wait is accepted, before the check fails, and until a removed member exits at the latest. */
const ROUNDS_MIN = 6;
const ROUNDS_MAX = 60;
const LEAVE_ROUNDS = 10;

/** The sets of members without which the committed voters have a quorum. The first is empty. */
export function minoritiesOf({ members, history }: Cluster): number[][] {
  const voters = votersAfter(history.committed.map(({ label }) => label));
  const sets = Array.from({ length: 2 ** members.length }, (_, bits) => members.filter((_id, at) => (bits >> at) & 1));
  return sets.filter((down) => isQuorum(voters, (id) => !down.includes(Number(id))));
}

/** The last step of a trace. */
export function healingStep(down: readonly number[]): string {
  return down.length === 0 ? '(all faults end)' : `(all faults end, and ${down.join(', ')} stay down)`;
}

/** Throws if the cluster neither serves nor has a reason to wait. */
export function heal(run: Run, down: readonly number[]): Outcome {
  const healing = new Healing(run, down);
  for (let round = 0; round < ROUNDS_MAX; round++) {
    healing.recover();
    if (healing.serves()) return 'serves';
    healing.passElectionTimeout();
    healing.dismissRemoved(round);
    const wait = round < ROUNDS_MIN ? undefined : healing.wait();
    if (wait !== undefined) return wait;
  }
  throw new Error([`no progress: ${healing.failure}`, ...run.views.map(describe)].join('\n  '));
}

function describe({ id, phase, term, log, committed, voteFloor, ...view }: View): string {
  const flags = (['isLeader', 'hasLostLog', 'isDamaged'] as const).filter((flag) => view[flag]);
  const floor = voteFloor === undefined ? [] : [`floor ${voteFloor.index} in term ${voteFloor.term}`];
  return [`${id}: ${phase}`, ...flags, ...floor, `term ${term}`, `${committed} committed of [${log.join()}]`].join(
    ', ',
  );
}

class Healing {
  readonly #run: Run;
  /** The members that are neither down nor have exited. */
  readonly #up: Set<number>;
  /** The last views of the members that have exited. */
  readonly #exited: View[] = [];
  /** By member: the round in which it learned of its removal. */
  readonly #leaving = new Map<number, number>();
  /** `A B` once A refuses connections of the removed member B. */
  readonly #refusals = new Set<string>();
  #needlessStepDown: View | undefined;

  constructor(run: Run, down: readonly number[]) {
    const { cluster } = run;
    this.#run = run;
    this.#up = new Set(cluster.members.filter((member) => !down.includes(member)));
    cluster.isConnected = (from, to) =>
      this.#up.has(to) && !this.#refusals.has(`${from} ${to}`) && !this.#refusals.has(`${to} ${from}`);
    for (const member of down) this.#give(member, 'stop');
    for (const member of this.#up) {
      this.#give(member, 'run-as-production');
      this.#give(member, 'resume');
    }
  }

  get failure(): string {
    if (this.#needlessStepDown !== undefined) return `leader ${this.#needlessStepDown.id} stepped down needlessly`;
    return this.#views.some(({ isLeader }) => isLeader) ? 'a leader stays, and does not serve' : 'no leader is elected';
  }

  get #views(): View[] {
    return [...this.#up].map((member) => this.#run.cluster.view(member));
  }

  /** Added members start, and members without data ask their peers. */
  recover(): void {
    const run = this.#run;
    for (const a of this.#up) {
      for (const kind of ['join', 'query', 'adopt'])
        for (const b of this.#up) if (a !== b) run.take(`${kind} ${a} ${b}`);
      if (run.cluster.view(a).isChecking) run.take(`conclude ${a}`);
    }
    run.take('settle');
  }

  passElectionTimeout(): void {
    const run = this.#run;
    for (let tick = 0; tick < ELECTION_TICKS; tick++) {
      for (const member of this.#up) {
        const before = run.cluster.view(member);
        this.#give(member, 'tick');
        if (before.isLeader && !run.cluster.view(member).isLeader && couldKeepLeading(before, this.#views))
          this.#needlessStepDown = before;
        run.take('settle');
      }
    }
  }

  /** The rules of server/raft/membership.ts. */
  dismissRemoved(round: number): void {
    for (const view of this.#views) {
      const member = Number(view.id);
      const informed = this.#views.filter(({ database }) => includes(database.applied, `remove ${member}`));
      if (informed.length === 0) continue;
      const since = this.#leaving.get(member) ?? round;
      this.#leaving.set(member, since);
      if (round === since) continue;
      for (const { id } of informed) this.#refusals.add(`${id} ${member}`);
      const isNeeded = view.isLeader || informed.every(({ id }) => id === view.id);
      if (isNeeded && round < since + LEAVE_ROUNDS) continue;
      this.#exited.push(view);
      this.#up.delete(member);
      this.#give(member, 'stop');
    }
  }

  /** Whether every member that is up applies a new write, completes a read, and votes again. */
  serves(): boolean {
    const run = this.#run;
    const committed = run.cluster.history.committed.length;
    const leader = this.#views.find(
      (view) => view.isLeader && view.committed === committed && view.log.length === committed,
    );
    if (leader === undefined || endOf(leader.log).term !== leader.term) return false;
    const members = this.#views.filter(({ id }) => leader.response.members.some((member) => member.id === id));
    if (members.some(({ hasLostLog, database }) => hasLostLog || database.applied.length < committed)) return false;
    run.take(`propose ${leader.id}`);
    for (const { id } of members) run.take(`read ${id}`);
    run.take('settle');
    return (
      members.length > 0 &&
      members.every((before) => {
        const { hasMarker, database, reads } = run.cluster.view(Number(before.id));
        return !hasMarker && database.applied.length > committed && reads > before.reads;
      })
    );
  }

  /** The exit of a removed member is no excuse, so it counts as up. */
  wait(): Wait | undefined {
    if (this.#needlessStepDown !== undefined || this.#views.some(({ isLeader }) => isLeader)) return undefined;
    const committed = this.#run.cluster.history.committed.map(({ label }) => label);
    return waitOf([...this.#views, ...this.#exited], committed);
  }

  #give(member: number, kind: PlainInput): void {
    const { cluster } = this.#run;
    cluster.give(member, cluster.inputOf({ kind }));
  }
}
