/**
 * Chooses the generation that `--at-time` restores.
 *
 * Several generations can hold a state for one time: a test restore ran beside its cluster, a deposed leader wrote late,
 * or a clock was set back. The choice rests on the stamps in the object names.
 *
 * 1. candidateOf() states what each generation, on its own, says about the time.
 * 2. decide() applies RULES from top to bottom, until one takes a candidate or refuses the time.
 *
 * Invariants: the rules never discard every candidate, and no state is restored from a stamp later than the time.
 * docs/internals/formats.md has the same table.
 */
import { assert, unreachable } from '#core/base/assert.ts';
import { chainFrom, chainThrough, type Chain, type Generation } from './catalog.ts';
import type { Stamp } from './clock-records.ts';
import { IDLE_MS_MAX, locateTime, type Located, type Undecided } from './locate-time.ts';
import { haveSameCluster } from './names.ts';
import { continues, newestOf } from './stamp-order.ts';
import { lastTimeMs, timelineOf, type Timeline } from './timeline.ts';

/** A generation's state at the time. */
interface Restorable {
  readonly kind: 'restorable';
  readonly chain: Chain;
  /** The last stamp at or before the time. */
  readonly known: Stamp;
  /** The chain holds every entry up to the time, and the generation goes on after it. */
  readonly isComplete: boolean;
}

/** What one generation says about the time. */
export interface Candidate {
  readonly generation: Generation;
  readonly timeline: Timeline;
  readonly state: Restorable | Undecided;
  /** One writer stamped objects before and after the time, with a steady clock. */
  readonly sawTime: boolean;
  /** Its state at the time is restorable and complete. */
  readonly coversTime: boolean;
  /** Its state at the time is restorable, and its last stamp is at most IDLE_MS_MAX before the time. */
  readonly wasActive: boolean;
  /** Its last stamp is before the time. */
  readonly endsBefore: boolean;
  /** The time had already passed, on some clock, when the generation began. */
  readonly beganAfter: boolean;
}

/** The remaining candidates, as a rule sees them while it judges one. */
interface Rivals {
  /** Includes the judged candidate. */
  readonly all: readonly Candidate[];
  /** Those with a higher generation number. */
  readonly later: readonly Candidate[];
}

type Rule = { readonly name: string } & (
  | { readonly action: 'discard' | 'take'; readonly when: (own: Candidate, rivals: Rivals) => boolean }
  | { readonly action: 'refuse'; readonly when: (own: Candidate, later: Candidate) => boolean }
);

/** If a rule would take several candidates, it takes the one with the highest number. */
const RULES: readonly Rule[] = [
  {
    // Leaders can alternate between two generations.
    name: 'overtaken',
    action: 'discard',
    when: (own, { all }) => !own.sawTime && all.some((other) => hasOvertaken(other, own)),
  },
  {
    // A gap between two of a generation's stamps says nothing once its successor was running.
    name: 'replaced',
    action: 'discard',
    when: (own, { later }) =>
      !own.sawTime && later.some((other) => other.wasActive && newestOf([own, other]) === other),
  },
  {
    name: 'ambiguous',
    action: 'refuse',
    when: (own, later) => own.state.kind === 'ambiguous' && later.coversTime,
  },
  {
    // The clock went back over the time, within either generation or between them.
    name: 'repeated',
    action: 'refuse',
    when: (own, later) =>
      own.state.kind !== 'ambiguous' && own.sawTime && later.wasActive && (own.endsBefore || later.beganAfter),
  },
  {
    name: 'repeated downtime',
    action: 'refuse',
    when: (own, later) => !own.sawTime && own.coversTime && later.state.kind === 'restorable' && later.beganAfter,
  },
  {
    // A deposed leader's late stamps extend its generation over times at which its successor had newer entries.
    name: 'covering',
    action: 'take',
    when: (own, { all }) =>
      own.state.kind === 'ambiguous' ||
      (own.coversTime && !all.some((other) => other.wasActive && continues(other.generation, own.generation))),
  },
  {
    name: 'stopped',
    action: 'discard',
    when: (own, { all }) => !own.sawTime && !own.wasActive && all.some((other) => other.sawTime),
  },
  { name: 'newest', action: 'take', when: (own, { all }) => newestOf(all) === own },
];

export type Decision = { readonly rule: string } & (
  { readonly taken: Candidate } | { readonly conflict: readonly [Candidate, Candidate] }
);

/** `candidates` are sorted by generation number, and there is at least one. */
export function decide(candidates: readonly Candidate[]): Decision {
  let remaining = candidates;
  for (const rule of RULES) {
    const all = remaining;
    assert(all.length > 0, 'no generation is left for a time', { rule: rule.name });
    if (rule.action === 'refuse') {
      for (const [at, own] of all.entries()) {
        const rival = all.slice(at + 1).find((later) => rule.when(own, later));
        if (rival !== undefined) return { rule: rule.name, conflict: [own, rival] };
      }
      continue;
    }
    const applies = (own: Candidate, at: number): boolean => rule.when(own, { all, later: all.slice(at + 1) });
    if (rule.action === 'discard') remaining = all.filter((own, at) => !applies(own, at));
    else {
      const taken = all.findLast(applies);
      if (taken !== undefined) return { rule: rule.name, taken };
    }
  }
  return unreachable('no generation is the newest');
}

/** Whether a later leader of the same cluster had written newer entries into `other` by the time. */
function hasOvertaken(other: Candidate, own: Candidate): boolean {
  if (other.state.kind !== 'restorable' || own.state.kind !== 'restorable') return false;
  const [newer, older] = [other.state.known, own.state.known];
  const isNewer = newer.term > older.term && newer.index > older.index && newer.timeMs > older.timeMs;
  return isNewer && haveSameCluster(other.generation.name, own.generation.name);
}

/** undefined: the generation has no snapshot from before the time. */
export function candidateOf(generation: Generation, timeMs: number): Candidate | undefined {
  if (generation.snapshots.length === 0) return undefined;
  const timeline = timelineOf(generation);
  const found = locateTime(timeline, timeMs);
  const state = found?.kind === 'located' ? stateAt(generation, found, timeMs) : found;
  if (state === undefined) return undefined;
  const { segments, originMs } = timeline;
  const endMs = lastTimeMs(timeline) ?? 0;
  const beganBehind = originMs > (segments[0]?.fromMs ?? 0);
  return {
    generation,
    timeline,
    state,
    sawTime: segments.some(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs),
    coversTime: state.kind === 'restorable' && state.isComplete,
    wasActive: state.kind === 'restorable' && timeMs <= endMs + IDLE_MS_MAX,
    endsBefore: endMs < timeMs,
    // After a start with a clock that was behind, the origin is a time that an earlier generation has stamped.
    beganAfter: beganBehind ? timeMs <= originMs : timeMs < originMs,
  };
}

function stateAt(generation: Generation, found: Located, timeMs: number): Candidate['state'] | undefined {
  assert(found.known.timeMs <= timeMs, 'a time was located at a later stamp', { timeMs, index: found.known.index });
  const snapshot = generation.snapshots.findLast(({ end }) => end.index <= found.known.index);
  if (snapshot === undefined) return undefined;
  const limitIndex = (found.next ?? found.known).index;
  const chain = chainThrough(chainFrom(generation, snapshot), ({ end }) => end.index >= limitIndex);
  // After a gap in the log, the state is that of the chain's end.
  const known = chain.end.index < found.known.index ? chain.end : found.known;
  if (known.timeMs > timeMs) return { kind: 'skipped' };
  const cut = { targetMs: timeMs, knownIndex: known.index, knownMs: known.timeMs, limitIndex };
  // An idle cluster's snapshot also holds the state of other times, and its own time may be from another clock.
  const start = snapshot.end.index === known.index ? { ...snapshot.end, timeMs: known.timeMs } : snapshot.end;
  return {
    kind: 'restorable',
    chain: { ...chain, snapshot: { ...snapshot, end: start }, cut },
    known: found.known,
    isComplete: !found.isAfterEnd && chain.end.index >= limitIndex,
  };
}
