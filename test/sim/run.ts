/** Runs a plan from start to end. */
import type { Mutation } from './mutations.ts';
import type { Plan } from './plan.ts';
import type { BackupCounts } from './checks/backup-book.ts';
import { BackedUpWorld } from './world/backed-up-world.ts';
import type { Mark } from './world/marks.ts';
import { Scenario } from './world/scenario.ts';
import type { SimWorld } from './world/sim-world.ts';
import { Violation } from './world/violation.ts';

/** A run that exceeds this many events is considered livelocked. */
const EVENTS_MAX = 400_000;
/** The simulator yields to the real event loop after this many events. */
const EVENTS_PER_YIELD = 5000;

export interface RunOptions {
  /** Keep the trace as text. */
  readonly withText?: boolean;
  readonly mutation?: Mutation | undefined;
}

export interface RunResult {
  readonly violation: Violation | undefined;
  readonly traceHash: string;
  readonly trace: readonly string[];
  readonly marks: ReadonlyMap<Mark, number>;
  readonly events: number;
  readonly virtualMs: number;
  /** undefined: this run wrote no backup. */
  readonly backup: BackupCounts | undefined;
}

export async function runPlan(plan: Plan, { withText = false, mutation }: RunOptions = {}): Promise<RunResult> {
  const world = new BackedUpWorld(plan, { withText, mutation });
  const guard = guardProcess(world);
  let events = 0;
  try {
    events = await drive(world);
  } finally {
    guard.release();
  }
  const { violation, trace, marks } = world;
  return {
    violation,
    traceHash: trace.hash,
    trace: trace.lines ?? [],
    marks: marks.counts,
    events,
    virtualMs: world.nowMs,
    backup: world.backup?.book.counts,
  };
}

/** Runs the events in order, and lets promises settle after each. Resolves with the number of events. */
function drive(world: SimWorld): Promise<number> {
  let over = false;
  let events = 0;
  const begin = (): void => {
    new Scenario(world).run().then(
      () => {
        over = true;
      },
      (error: unknown) => world.failed(Violation.of(error)),
    );
    settle();
  };
  /** False when there is nothing left to do. */
  const step = (): boolean => {
    if (over || world.violation !== undefined) return false;
    const event = world.scheduler.next();
    if (event === undefined || ++events > EVENTS_MAX) {
      const why = event === undefined ? 'no events remain' : `after ${events} events`;
      world.failed(new Violation('no end', why));
      return false;
    }
    world.trace.step(world.nowMs, event.label);
    try {
      event.run();
      settle();
      world.afterEvent();
    } catch (error) {
      blame(world, error);
    }
    return true;
  };
  return new Promise((resolve) => {
    const turn = (): void => {
      if (events === 0) begin();
      for (let left = EVENTS_PER_YIELD; left > 0; left--) if (!step()) return resolve(events);
      setImmediate(turn);
    };
    setImmediate(turn);
  });
}

/**
 * Drains the microtask queue and reports unhandled rejections, as Node does after each callback. It avoids an
 * event-loop iteration, which would double the run time.
 */
function settle(): void {
  (process as unknown as { _tickCallback(): void })._tickCallback();
}

function blame(world: SimWorld, error: unknown): void {
  if (error instanceof Violation) world.failed(error);
  else world.crashed(error);
}

/** An uncaught exception ends the simulated process, as it would a real one. */
function guardProcess(world: SimWorld): { release: () => void } {
  const onError = (reason: unknown): void => blame(world, reason);
  const restores = (['unhandledRejection', 'uncaughtException'] as const).map((event) => {
    const before = process.listeners(event as 'uncaughtException');
    process.removeAllListeners(event);
    process.on(event, onError);
    return () => {
      process.removeListener(event, onError);
      for (const listener of before) process.on(event, listener);
    };
  });
  return {
    release: () => {
      for (const restore of restores) restore();
    },
  };
}
