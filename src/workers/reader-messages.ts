/** The messages between reader-threads.ts and reader-worker.ts. */
import type { RangeTask } from '../mvcc/range-task.ts';
import type { PackedLayer } from '../mvcc/packed-layer.ts';
import type { ChunkCut } from '../mvcc/range-chunk.ts';
import type { WorkerTask, SnapshotOrder } from '../server/state/readers.ts';
import type { StoredPages } from '../storage/lmdb/shared-pages.ts';
import type { HistoryQuery } from '../watch/encoded-history.ts';

/** A range response or a snapshot is sent in chunks of about this size. */
export const CHUNK_BYTES = 1024 ** 2;
/** Backpressure: a thread may send this many chunks that the main thread has not yet consumed. */
export const CHUNKS_AHEAD = 2;
/** Spare blocks that a thread keeps: enough for the chunks that it may send ahead, plus the one that it is starting. */
export const SPARE_BLOCKS_MAX = 6;

export type ReadOrder =
  | { readonly id: number; readonly pages: StoredPages; readonly range: RangeTask }
  | { readonly id: number; readonly pages: StoredPages; readonly history: HistoryQuery }
  | {
      readonly id: number;
      readonly pages: StoredPages;
      readonly task: WorkerTask;
      readonly layers: readonly PackedLayer[];
    }
  | {
      readonly id: number;
      readonly pages: StoredPages;
      readonly snapshot: SnapshotOrder;
      readonly layers: readonly PackedLayer[];
    };

export type ToReader = (
  | ReadOrder
  /** True grants credit for one more chunk of a range or snapshot. False cancels the read. */
  | { readonly id: number; readonly isWanted: boolean }
) & {
  /** Buffers of blocks that have been sent, for reuse. */
  readonly spare?: readonly ArrayBuffer[];
};

/** A thread's first message, sent once its code has loaded. */
export const READY = 'ready';

export interface FromReader extends ReadOutput {
  readonly id: number;
}

export interface ReadOutput {
  /**
   * For a range, the next blocks of the response (base/framed-block.ts). For history, the `fields` and then the `facts`
   * of an EncodedHistory. For a snapshot, its next bytes.
   */
  readonly pieces: readonly Uint8Array[];
  /** Memory that the thread uses to sort this range. */
  readonly sortBytes?: number;
  /** The size of the whole snapshot. */
  readonly snapshotBytes?: number | undefined;
  /** Set in the last message. The thread no longer reads the pages. */
  readonly end?: ReadEnd | undefined;
}

export type ReadEnd =
  | { readonly count: number; readonly more: boolean; readonly cut: ChunkCut | undefined }
  /** Ends a history read. */
  | { readonly nextRev: number }
  /** Ends a task or a snapshot. */
  | { readonly answer: unknown }
  /** The read was cancelled. */
  | { readonly isGivenUp: true }
  | { readonly error: string };
