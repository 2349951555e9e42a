/** Where a restore to a point in time stops reading the log. Batch times alone cannot say: the clock may have jumped on the way. */
import type { Batch } from './batches.ts';
import { JUMP_TOLERANCE_MS } from './clock-records.ts';

export interface TimeCut {
  /** The requested time. */
  readonly targetMs: number;
  /** Every entry up to here belongs to the state, whatever time its batch has. */
  readonly knownIndex: number;
  /** When `knownIndex` was the last applied entry. At most `targetMs`. */
  readonly knownMs: number;
  /** No entry after this one belongs to the state. */
  readonly limitIndex: number;
}

/** The part of the batch that belongs to the state, with the time to report for it. undefined: the reader stops here. */
export function cutBatch(batch: Batch, cut: TimeCut | undefined): Batch | undefined {
  if (cut === undefined) return batch;
  const { timeMs, entries } = batch;
  const lastIndex = entries.at(-1)?.index ?? 0;
  const isInTime = timeMs <= cut.targetMs && timeMs >= cut.knownMs - JUMP_TOLERANCE_MS;
  if (lastIndex > cut.knownIndex && lastIndex <= cut.limitIndex && isInTime) return batch;
  const known = entries.filter(({ index }) => index <= cut.knownIndex);
  return known.length === 0 ? undefined : { timeMs: cut.knownMs, entries: known };
}
