/** What one member sees at the backup destination, and whether it can write there. It creates no folder. */
import { messageOf } from '#core/base/thrown.ts';
import { latestChain, newestChain, type Generation } from './catalog.ts';
import type { HousekeepingDeps } from './housekeeping.ts';
import { listBackup } from './read-chain.ts';
import { findShadowing, shadowingText } from './shadowing.ts';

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
  /** Set to a description if `latest` began empty beside an earlier generation with data. */
  readonly shadowing?: string | undefined;
}

/** `written`: what the caller had written before this call, if it is the writer. Rejects if the listing fails. */
export async function inspect(
  { source, idleTimeout }: HousekeepingDeps,
  written: RestorableState | undefined,
): Promise<Inspection> {
  const list = (): Promise<Generation[]> => listBackup(source, () => idleTimeout.refresh());
  let generations = await list();
  // During a merge, a listing may have neither the parts nor the merged object.
  if (lacks(generations, written)) generations = await list();
  const chain = latestChain(generations.flatMap((generation) => newestChain(generation) ?? []));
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
  const found = findShadowing(generations);
  const terms = chain === undefined ? [] : [chain.snapshot, ...chain.logs].map(({ end }) => end.term);
  const isMixed = terms.some((term, at) => term < (terms[at - 1] ?? 0));
  return {
    latest,
    isIncomplete: lacks(generations, written),
    isMixed,
    writeError,
    shadowing: found && shadowingText(found),
  };
}

function lacks(generations: readonly Generation[], written: RestorableState | undefined): boolean {
  if (written === undefined) return false;
  const own = generations.find(({ text }) => text === written.generation);
  return ((own && newestChain(own)?.end.index) ?? -1) < written.index;
}
