/** The messages between reader-threads.ts and reader-worker.ts. */
import type { RangeTask } from '#core/mvcc/range-task.ts';
import type { PackedLayer } from '#core/mvcc/packed-layer.ts';
import type { SnapshotChunk, SnapshotOrder, WorkerResponse, WorkerTask } from '#server/state/readers.ts';
import type { StoredPages } from '../storage/lmdb/shared-pages.ts';
import type { HistoryQuery } from '#core/watch/encoded-history.ts';

/** A range response or a snapshot is sent in chunks of about this size. */
export const CHUNK_BYTES = 1024 ** 2;
/** Backpressure: a thread may send this many chunks that the main thread has not yet consumed. */
export const CHUNKS_AHEAD = 2;
/** Spare blocks that a thread keeps: enough for the chunks that it may send ahead, plus the one that it is starting. */
export const SPARE_BLOCKS_MAX = 6;

export type ReadRequest =
  | { readonly kind: 'range'; readonly range: RangeTask }
  | { readonly kind: 'history'; readonly query: HistoryQuery }
  | { readonly kind: 'task'; readonly task: WorkerTask; readonly layers: readonly PackedLayer[] }
  | { readonly kind: 'snapshot'; readonly order: SnapshotOrder; readonly layers: readonly PackedLayer[] };

export interface ReadChunk {
  /** Their buffers are moved to the main thread. */
  readonly segments: readonly Uint8Array[];
}

/** What each kind of read returns. A range or a snapshot reports its earlier chunks as progress, in the same form. */
export interface ReadResults {
  /** The next blocks of the response (base/framed-block.ts). */
  readonly range: ReadChunk & {
    /** Memory that the thread uses to sort this range. */
    readonly sortBytes: number;
    /** Set in the last chunk. */
    readonly end?: Omit<WorkerResponse, 'segments'>;
  };
  readonly history: { readonly segments: readonly [fields: Uint8Array, facts: Uint8Array]; readonly nextRev: number };
  readonly task: ReadChunk & { readonly value: unknown };
  readonly snapshot: SnapshotChunk;
}

/** Buffers of blocks that have been sent, for reuse. */
type SpareBuffers = readonly ArrayBuffer[];

export interface ReaderApi {
  readonly request: ReadRequest & { readonly pages: StoredPages; readonly spare: SpareBuffers };
  /** Each input grants credit for one more chunk. */
  readonly input: SpareBuffers;
  readonly progress: ReadResults['range' | 'snapshot'];
  readonly result: ReadResults[keyof ReadResults];
}
