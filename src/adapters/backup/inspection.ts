/** What one member sees at the backup destination, and whether it can write there. It creates no folder. */
import { messageOf } from '#core/base/thrown.ts';
import { newestChain, type Generation } from './catalog.ts';
import { archivedObject, gapsOf, unreachableEnd, type Gap } from './gaps.ts';
import { contenders, newestRestorable, readHistories, rivalryText, type History } from './histories.ts';
import type { HousekeepingDeps } from './housekeeping.ts';
import { listBackup } from './read-chain.ts';

export interface RestorableState {
  /** The generation's name. */
  readonly generation: string;
  /** The last index that a restore reaches. */
  readonly index: number;
}

export interface Inspection {
  /** What a restore would choose. undefined if nothing can be restored. */
  readonly latest: (RestorableState & { readonly keyId: string }) | undefined;
  /** Whether the listing lacks a part of what the caller has written. */
  readonly isIncomplete: boolean;
  /** Whether the terms of the newest state's objects decrease, which those of one log cannot. */
  readonly isMixed: boolean;
  readonly writeError: string | undefined;
  /** Describes the histories that compete. A restore would then refuse to choose `latest`. */
  readonly rivalry?: string | undefined;
  /** Describes what the newest state lacks. */
  readonly shortfall?: string | undefined;
  /** The name of an archived object of the newest state. */
  readonly archived?: string | undefined;
  /** Of the current history. */
  readonly gaps?: readonly Gap[] | undefined;
}

/** `written`: what the caller had written before this call, if it is the writer. Rejects if the listing fails. */
export async function inspect(
  { source, idleTimeout }: HousekeepingDeps,
  written: RestorableState | undefined,
): Promise<Inspection> {
  const list = (): Promise<Generation[]> => listBackup(source, () => idleTimeout.refresh());
  let generations = await list();
  // During a merge, a listing may have neither the parts nor the merged object.
  let histories = readHistories(generations);
  const hasGap = (history: History): boolean => gapsOf(history).length > 0 || shortfallOf(history) !== undefined;
  if (lacks(generations, written) || contenders(histories).some(hasGap)) {
    generations = await list();
    histories = readHistories(generations);
  }
  const chain = newestRestorable(histories);
  const latest = chain && {
    generation: chain.generation.text,
    keyId: chain.generation.name.key,
    index: chain.end.index,
  };
  let writeError: string | undefined;
  try {
    await source.store.probe?.(latest?.generation, source);
  } catch (error) {
    writeError = messageOf(error);
  }
  const open = contenders(histories);
  const current = open.length === 1 ? open[0] : undefined;
  const terms = chain === undefined ? [] : [chain.snapshot, ...chain.logs].map(({ end }) => end.term);
  const isMixed = terms.some((term, at) => term < (terms[at - 1] ?? 0));
  return {
    latest,
    isIncomplete: lacks(generations, written),
    isMixed,
    writeError,
    rivalry: open.length > 1 ? rivalryText(open) : undefined,
    shortfall: current && shortfallOf(current),
    archived: current && archivedObject(current)?.name,
    gaps: current && gapsOf(current),
  };
}

/** A generation's first snapshot may still be uploading, which the writer's own metrics show. */
function shortfallOf(history: History): string | undefined {
  return history.newest.snapshots.length === 0 ? undefined : unreachableEnd(history);
}

function lacks(generations: readonly Generation[], written: RestorableState | undefined): boolean {
  if (written === undefined) return false;
  const own = generations.find(({ text }) => text === written.generation);
  return ((own && newestChain(own)?.end.index) ?? -1) < written.index;
}
