/** What reader-threads.ts and reader-worker.ts tell each other. */
import type { RangeTask } from '../mvcc/range-task.ts';
import type { PackedLayer } from '../mvcc/packed-layer.ts';
import type { ChunkCut } from '../mvcc/range-chunk.ts';
import type { WorkerTask, SnapshotOrder } from '../server/state/readers.ts';
import type { StoredPages } from '../storage/lmdb/shared-pages.ts';
import type { HistoryQuery } from '../watch/encoded-history.ts';

/** So much of a range's answer or of a snapshot comes at once. */
export const CHUNK_BYTES = 1024 ** 2;
/** So many portions may be on their way or wait to be looked at: the next one is made meanwhile. */
export const PORTIONS_AHEAD = 2;
/** A thread keeps the memory for so many blocks of frames: enough for the portions that it may be ahead, and the one that it begins. */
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
  /** Whether one more portion of a range or a snapshot may come, or nothing of it is wanted any more. */
  | { readonly id: number; readonly isWanted: boolean }
) & {
  /** The memory of blocks that have been sent, for the next ones. */
  readonly spare?: readonly ArrayBuffer[];
};

/** What a thread says first: it has read its code. */
export const READY = 'ready';

export interface FromReader extends Heard {
  readonly id: number;
}

export interface Heard {
  /** Of a range's answer the blocks (base/framed-block.ts), in the order in which they come; of history the fields, then the facts; of a snapshot its next bytes. */
  readonly pieces: readonly Uint8Array[];
  /** What the thread holds in order to sort this range. */
  readonly sortBytes?: number;
  /** The size of the whole snapshot. */
  readonly snapshotBytes?: number | undefined;
  /** Nothing follows, and the pages are not read any more. */
  readonly end?: ReadEnd | undefined;
}

export type ReadEnd =
  | { readonly count: number; readonly more: boolean; readonly cut: ChunkCut | undefined }
  /** Of history. */
  | { readonly nextRev: number }
  /** Of a task or a snapshot. */
  | { readonly answer: unknown }
  /** It was not wanted any more. */
  | { readonly isGivenUp: true }
  | { readonly error: string };
