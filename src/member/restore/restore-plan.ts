/** Chooses the objects that a restore reads, avoids damaged ones, and detects when they fall short of the requested state. */
import {
  chainFrom,
  lastRestorePoint,
  newestOf,
  type Chain,
  type Generation,
  type StoredSnapshot,
} from '#adapters/backup/catalog.ts';
import { TargetError, findTarget, type Target } from '#adapters/backup/target.ts';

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
  if (chain.cut !== undefined && chain.end.index < chain.cut.limitIndex) {
    const text = `generation ${chain.generation.text} has a gap after revision ${chain.end.revision}, which may have held writes before that time`;
    return { cause: 'missing', text };
  }
  if (target.revision !== undefined || target.timeMs !== undefined) return undefined;
  const written = generations
    .filter(({ text }) => text.startsWith(target.generation ?? ''))
    .flatMap((generation) => {
      const end = lastRestorePoint(generation);
      return end === undefined ? [] : { generation, end };
    });
  const { generation, end } = newestOf(written) ?? chain;
  if (generation.text === chain.generation.text && end.index <= chain.end.index) return undefined;
  const problem = generation.snapshots.length === 0 ? 'no snapshot' : 'a gap before them';
  return {
    cause: 'missing',
    text: `generation ${generation.text} has log objects up to revision ${end.revision}, but ${problem}`,
  };
}
