/** Chooses the objects that a restore reads, avoids damaged ones, and detects when they fall short of the requested state. */
import {
  chainFrom,
  restorePointsOf,
  type Chain,
  type Generation,
  type StoredSnapshot,
} from '#adapters/backup/catalog.ts';
import { JUMP_TOLERANCE_MS } from '#adapters/backup/clock-records.ts';
import { gapsOf, unreachableEnd } from '#adapters/backup/gaps.ts';
import { contenders, historyOf, newestRestorable, readHistories } from '#adapters/backup/histories.ts';
import { TargetError, findTarget, historiesFor, type Target } from '#adapters/backup/target.ts';
import type { TimeCut } from '#adapters/backup/time-cut.ts';
import { candidateOf } from '#adapters/backup/time-rules.ts';

export interface RestorePlan {
  /** undefined: every snapshot that precedes the target is damaged. */
  readonly chain: Chain | undefined;
  /** Set if the backup once held more of the requested state than `chain` reaches. */
  readonly shortfall: Shortfall | undefined;
}

export interface Shortfall {
  readonly cause: 'damaged' | 'missing';
  /** One sentence that names the objects or the generation. */
  readonly text: string;
}

/** `damaged`: the error message for each object that failed verification, by name. Throws TargetError. */
export function planRestore(
  generations: readonly Generation[],
  target: Target,
  damaged: ReadonlyMap<string, string>,
): RestorePlan {
  const wanted = findTarget(generations, target);
  const missing = missingNewest(generations, target, wanted);
  const isIntact = ({ name }: StoredSnapshot): boolean => !damaged.has(name);
  if ([wanted.snapshot, ...wanted.logs].every(isIntact)) return { chain: wanted, shortfall: missing };
  const intact = generations.map((generation) => ({
    ...generation,
    snapshots: generation.snapshots.filter(isIntact),
    logs: generation.logs.filter(isIntact),
  }));
  const own = intact.filter(({ text }) => text === wanted.generation.text);
  const detour = target.revision === undefined ? detourTo(wanted, own[0] as Generation) : findIfHeld(own, target);
  if (detour !== undefined) return { chain: detour, shortfall: missing };
  const revision = target.revision ?? wanted.end.revision;
  const text = `${[...damaged.values()].join('; ')}; no other objects reach revision ${revision}`;
  return { chain: findIfHeld(own, target) ?? findIfHeld(intact, target), shortfall: { cause: 'damaged', text } };
}

/** A mistaken time zone would restore the very state that the operator wants to undo. A writer's clock may have been ahead. */
export function refuseFuture(generations: readonly Generation[], { timeMs = 0 }: Target, nowMs: number): void {
  const isBeyond = (seenMs: number): boolean => timeMs > seenMs + JUMP_TOLERANCE_MS;
  if (!isBeyond(nowMs) || !restorePointsOf(...generations).every((point) => isBeyond(point.timeMs))) return;
  throw new TargetError(
    `--at-time ${new Date(timeMs).toISOString()} is in the future: check the date and the time zone, or omit it for the newest state`,
  );
}

/** A chain of intact objects to the same state. It keeps the cut of `wanted`, because the damaged objects' times are still valid. */
function detourTo(wanted: Chain, intact: Generation): Chain | undefined {
  const snapshot = intact.snapshots.findLast(({ end }) => end.index <= wanted.snapshot.end.index);
  if (snapshot === undefined) return undefined;
  const { logs } = chainFrom(intact, snapshot);
  const objects = [snapshot, ...logs];
  const at = objects.findIndex(({ end }) => end.index >= wanted.end.index);
  const last = objects[at];
  return last && { ...wanted, snapshot, logs: logs.slice(0, at), end: last.end };
}

function findIfHeld(generations: readonly Generation[], target: Target): Chain | undefined {
  try {
    return findTarget(generations, target);
  } catch (error) {
    if (error instanceof TargetError) return undefined;
    throw error;
  }
}

/** Detects log objects that are newer than `chain` but unreachable: they follow a gap, or their generation has no snapshot. */
function missingNewest(generations: readonly Generation[], target: Target, chain: Chain): Shortfall | undefined {
  if (chain.cut !== undefined && (chain.end.index < chain.cut.limitIndex || liesInGap(generations, chain, chain.cut))) {
    const text = `generation ${chain.generation.text} has a gap after revision ${chain.end.revision}, which may have held writes before that time`;
    return { cause: 'missing', text };
  }
  if (target.revision !== undefined || target.timeMs !== undefined) return undefined;
  const [text] = historiesFor(generations, target).current.flatMap((history) => unreachableEnd(history) ?? []);
  return text === undefined ? undefined : { cause: 'missing', text };
}

/** Whether the time is after the end of the chain's generation, and no generation can restore the following write. */
function liesInGap(
  generations: readonly Generation[],
  { generation, end }: Chain,
  { targetMs, knownMs }: TimeCut,
): boolean {
  if (targetMs === knownMs || candidateOf(generation, targetMs)?.endsBefore !== true) return false;
  const histories = readHistories(generations);
  const history = historyOf(histories, generation);
  if (history === undefined) return false;
  if (gapsOf(history).some(({ first }) => first === end.revision + 1)) return true;
  const isLast = newestRestorable(histories)?.generation.text === generation.text;
  return isLast && contenders(histories).some((current) => unreachableEnd(current) !== undefined);
}
