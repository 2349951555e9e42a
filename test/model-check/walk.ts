/**
 * Seeded random walks over all actions, without a script or budgets. The seed chooses the cluster and how frequent each
 * kind of action is. Each walk omits some kinds, because all faults at once leave a cluster that does nothing.
 */
import { SeededRandom, type Random } from '#core/base/random.ts';
import { messageOf } from '#core/base/thrown.ts';
import { heal, healingStep, minoritiesOf, type Outcome } from './liveness.ts';
import { Run } from './run.ts';
import type { Scope } from './scopes.ts';

export interface Walk {
  readonly scope: Scope;
  /** After a violation: shrunk to the steps that cause it. */
  readonly trace: readonly string[];
  readonly outcome?: Outcome;
  readonly violation?: string;
}

const STEPS_MIN = 20;
const STEPS_MAX = 500;
const MEMBERS_MAX = 6;
/** The kinds that occur in every walk, with their highest weights. */
const STEADY: Readonly<Record<string, number>> = {
  deliver: 6,
  exchange: 6,
  heartbeat: 10,
  timeout: 10,
  propose: 4,
  join: 6,
  query: 24,
  conclude: 6,
  sync: 4,
  resume: 3,
};
/** These occur in 70% of the walks, and the others in 30%. */
const LIKELY: Readonly<Record<string, number>> = { add: 6, 'lose-disk': 5, read: 6, cut: 8, crash: 3 };
const OTHER_WEIGHT_MAX = 3;
const PARTITION_STEPS = 25;
const LOSSES: ReadonlySet<string> = new Set(['lose-disk', 'lose-wal', 'roll-back', 'damage', 'discard-log']);
const DELIVERIES: ReadonlySet<string> = new Set(['deliver', 'exchange', 'heartbeat']);

export function walk(seed: number): Walk {
  const random = new SeededRandom(seed);
  const scope = scopeOf(seed, random);
  const run = new Run(scope);
  const trace: string[] = [];
  let down: readonly number[] | undefined;
  try {
    for (const names of choicesOf(run, random))
      while (names.length > 0) if (attempt(run, names.splice(random.below(names.length), 1)[0] as string, trace)) break;
    down = random.below(3) === 0 ? [] : pick(minoritiesOf(run.cluster), random);
    return { scope, trace, outcome: heal(run, down) };
  } catch (error) {
    return shrink(scope, trace, down, messageOf(error));
  }
}

/** For each step, the actions of one kind. The walk takes one that is possible. */
function* choicesOf(run: Run, random: Random): Generator<string[]> {
  const kinds = Map.groupBy(run.actions.keys(), (name) => name.split(' ')[0] as string);
  const urn = [...kinds.keys()].flatMap((kind) => {
    const isUsed = kind in STEADY || random.below(10) < (kind in LIKELY ? 7 : 3);
    const weight = isUsed ? 1 + random.below(STEADY[kind] ?? LIKELY[kind] ?? OTHER_WEIGHT_MAX) : 0;
    return Array.from({ length: weight * pick([1, 1, 4], random) }, () => kind);
  });
  const harmedMax = pick([1, 1, 1, 1, 2, 2, Infinity], random);
  const steps = STEPS_MIN + random.below(STEPS_MAX - STEPS_MIN);
  const burstMax = pick([2, 4, 8], random);
  const firstLoss = random.below(steps);
  // An initial member would otherwise lose its data before most joiners have started.
  const joiners = run.views.filter(({ phase }) => phase === 'off');
  const targets = joiners.length > 0 && random.below(2) === 0 ? joiners : run.views;
  const victims = new Set<string | undefined>(targets.map(({ id }) => `${id}`));
  let [isOpen, events] = [linksOf(random), 0];
  for (let step = 0; step < steps; step++) {
    // The network often changes just after an election or a commit, while few members know of it.
    const { leaders, committed } = run.cluster.history;
    if (random.below(leaders.length + committed.length > events ? 2 : PARTITION_STEPS) === 0) isOpen = linksOf(random);
    events = leaders.length + committed.length;
    const kind = pick(urn, random);
    if (LOSSES.has(kind)) {
      const harmed = run.views.filter(({ hasLostLog, isDamaged }) => hasLostLog || isDamaged);
      if (step < firstLoss || harmed.length >= harmedMax) continue;
    }
    const names = (kinds.get(kind) ?? []).filter((name) => !LOSSES.has(kind) || victims.has(name.split(' ')[1]));
    const isDeliverable = (name: string): boolean => isOpen(Number(name.at(-1)), Number(name.at(-3)));
    yield DELIVERIES.has(kind) ? names.filter(isDeliverable) : names;
    // Without bursts of messages, most walks would never complete a second election.
    const burst = (kinds.get(random.below(2) === 0 ? 'exchange' : 'deliver') ?? []).filter(isDeliverable);
    for (let left = random.below(burstMax); left > 0; left--) yield [...burst];
  }
}

/** Which links deliver: all, those within two sides, or any half. Messages would rarely wait that long by chance. */
function linksOf(random: Random): (a: number, b: number) => boolean {
  const bits = Array.from({ length: 2 ** (MEMBERS_MAX + 1) }, () => random.below(2));
  const shape = random.below(4);
  return (a, b) => shape === 0 || (shape === 1 ? bits[a] === bits[b] : bits[2 ** a + 2 ** b] === 1);
}

function scopeOf(seed: number, random: Random): Scope {
  const voters = pick([1, 2, 2, 3, 3, 3, 3, 3, 4, 5], random);
  const learners = pick([0, 0, 1], random);
  const joiners = Math.min(pick([0, 0, 1, 2], random), MEMBERS_MAX - voters - learners);
  const sometimes = (): boolean => random.below(4) === 0;
  const settings = { preVote: sometimes(), isProduction: sometimes(), splitsAppends: random.below(2) === 0 };
  // Takes no draw, so that the walks which tests name stay as they are.
  const announces = seed % 3 === 1;
  return { name: `walk ${seed}`, voters, learners, joiners, ...settings, announces, budgets: {} };
}

function pick<T>(items: readonly T[], random: Random): T {
  return items[random.below(items.length)] as T;
}

/** Adds the action to the trace if it is possible, also if it throws. */
function attempt(run: Run, name: string, trace: string[]): boolean {
  // The invariant counts the entries of a single write.
  if (name.startsWith('write ') && trace.some((step) => step.startsWith('write '))) return false;
  trace.push(name);
  if (run.take(name)) return true;
  trace.pop();
  return false;
}

/** Drops steps for as long as the same kind of violation remains. */
function shrink(scope: Scope, trace: string[], down: readonly number[] | undefined, violation: string): Walk {
  const kindOf = (message: string): string => message.replace(/\d+|[\n"].*/gs, '');
  const violationIn = (steps: readonly string[]): string | undefined => {
    const run = new Run(scope);
    const taken: string[] = [];
    try {
      for (const step of steps) attempt(run, step, taken);
      if (down !== undefined) heal(run, down);
      return undefined;
    } catch (error) {
      return kindOf(messageOf(error)) === kindOf(violation) ? messageOf(error) : undefined;
    }
  };
  let shortest = trace;
  for (const length of [16, 4, 1, 2, 1]) {
    for (let at = shortest.length - length; at >= 0; at -= length) {
      const shorter = shortest.toSpliced(at, length);
      if (violationIn(shorter) !== undefined) shortest = shorter;
    }
  }
  return {
    scope,
    violation: violationIn(shortest) ?? violation,
    trace: down ? [...shortest, healingStep(down)] : shortest,
  };
}
