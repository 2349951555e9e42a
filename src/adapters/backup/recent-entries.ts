/**
 * Buffers the entries applied since the last upload, already encoded as batches. It is only a cache: if it lacks an
 * entry, the writer reads the WAL instead.
 */
import { createHash } from 'node:crypto';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';
import { AMPLE_MEMORY } from '#server/memory-plan.ts';
import { BatchWriter } from './batches.ts';
import type { Mark } from './names.ts';

const MARK_DIGITS = 16;

export class RecentEntries {
  /** undefined while buffering is paused. */
  #batches: BatchWriter | undefined;
  /** The index before the first buffered entry. */
  #after = 0;
  #lastRequest: Entry | undefined;
  readonly #bytesMax: number;

  /** Beyond `bytesMax` the buffer is dropped, and the writer falls back to the WAL. */
  constructor(bytesMax = AMPLE_MEMORY.backupBufferBytes) {
    this.#bytesMax = bytesMax;
  }

  /** Called for each entry when it is applied. */
  applied(entry: Entry): void {
    // Only requests can serve as marks: their IDs are unique, while two clusters may have identical membership entries.
    if (entry.type === EntryType.EntryNormal && entry.data.length > 0) this.#lastRequest = entry;
    if (this.#batches === undefined) return;
    // A former leader may skip entries by installing a snapshot.
    if (entry.index !== (this.#batches.lastIndex || this.#after) + 1) return this.pause();
    this.#batches.add(entry);
    if (this.#batches.bytes > this.#bytesMax) this.#batches = undefined;
  }

  /** undefined if no request has been applied since the process started. */
  mark(): Mark | undefined {
    return this.#lastRequest === undefined ? undefined : markOf(this.#lastRequest);
  }

  /**
   * Returns the entries in (after, applied] if the buffer holds exactly those. Either way, buffering restarts after
   * `applied`.
   */
  take(after: number, applied: number): BatchWriter | undefined {
    const isHere = this.#after === after && this.#batches?.lastIndex === applied;
    const taken = isHere ? this.#batches : undefined;
    this.#batches = new BatchWriter();
    this.#after = applied;
    return taken;
  }

  /** Drops the buffer until the next take(). */
  pause(): void {
    this.#batches = undefined;
  }
}

export function markOf({ index, data }: Entry): Mark {
  return { index, hash: createHash('sha256').update(data).digest('hex').slice(0, MARK_DIGITS) };
}
