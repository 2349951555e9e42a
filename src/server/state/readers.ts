/** The interface to the reader threads, which handle long ranges, watch history and scans of the whole database. */
import type { RangeTask } from '#core/mvcc/range-task.ts';
import type { ChunkPlan } from '#core/mvcc/chunk-plan.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { PackedLayer } from '#core/mvcc/packed-layer.ts';
import type { ChunkCut } from '#core/mvcc/range-chunk.ts';
import type { EncodedHistory, HistoryQuery } from '#core/watch/encoded-history.ts';
import type { WorkerRead } from '../api/read-admission.ts';

export interface WorkerResponse {
  /** The encoded field `kvs` of a RangeResponse, in segments. */
  readonly segments: readonly Uint8Array[];
  readonly count: number;
  readonly more: boolean;
  /** Where this chunk was cut, if more chunks follow. */
  readonly cut: ChunkCut | undefined;
}

/** A task that may scan the whole database. TaskResults has the result type of each kind. */
export type WorkerTask =
  | { readonly kind: 'hashKv'; readonly revision: number; readonly currentRev: number; readonly compactRev: number }
  /** The range carries its unflushed rows, so this task needs no layers. */
  | { readonly kind: 'chunkPlan'; readonly range: RangeTask; readonly chunkBytes: number }
  /** Writes a bbolt file with these rows in bucket `meta`. The result is the file's size. */
  | { readonly kind: 'snapshot'; readonly path: string; readonly meta: ReadonlyMap<string, Uint8Array> };

export interface TaskResults {
  readonly hashKv: HashKv;
  readonly chunkPlan: ChunkPlan;
  readonly snapshot: number;
}

/** Requests a bbolt file in segments of `pieceBytes`, with these rows in bucket `meta`. */
export interface SnapshotOrder {
  readonly meta: ReadonlyMap<string, Uint8Array>;
  readonly pieceBytes: number;
}

export interface SnapshotChunk {
  readonly segments: readonly Uint8Array[];
  /** The size of the whole file. */
  readonly sizeBytes: number;
}

/** A snapshot that a reader thread produces in chunks, only as fast as the caller takes them. */
export interface SnapshotChunks {
  /** Resolves to undefined after the last chunk and after close(). Rejects if the thread fails. One call at a time. */
  next(): Promise<SnapshotChunk | undefined>;
  /** Idempotent. */
  close(): void;
}

/**
 * A snapshot streamed by a reader thread. If the thread fails, the stream ends early and the caller makes the rest
 * itself.
 */
export interface SnapshotStream {
  /** Resolves to undefined if no segment will follow. */
  readonly sizeBytes: Promise<number | undefined>;
  /** Call only after sizeBytes has resolved. Resolves to undefined when no more segments will follow. */
  next(): Promise<readonly Uint8Array[] | undefined>;
  /** Idempotent. */
  close(): void;
}

/** The backend's state at the time of hold(). It serves one call of run() or snapshot(). */
export interface PinnedBackend {
  /** `layers`: the changes that were not yet flushed at that time, newest first. */
  run<T extends WorkerTask>(
    layers: readonly PackedLayer[],
    task: T,
    signal?: AbortSignal,
  ): Promise<TaskResults[T['kind']]>;
  /**
   * `layers` as for run(). The pin is released when the chunks end or are closed. undefined: no thread is available.
   */
  snapshot(layers: readonly PackedLayer[], order: SnapshotOrder): SnapshotChunks | undefined;
  /** Idempotent. */
  release(): void;
}

/** Above this many keys, a range costs more than offloading it or checking for an identical read in progress. */
export const LONG_RANGE_KEYS = 1000;

export interface Readers {
  /** Work on at most this many keys is cheaper on the main thread. */
  readonly keysMin: number;
  /**
   * Reads `range` from the backend's current state. undefined: no thread is available. If the read rejects, the request
   * may still be valid, and the caller must read the range on the main thread.
   */
  begin(range: RangeTask): WorkerRead<WorkerResponse> | undefined;
  /** Starts the threads ahead of their first use, because starting is slow. Idempotent. */
  prepare(): void;
  /** As prepare(), and resolves once the first thread is ready or has failed. undefined: there is nothing to wait for. */
  starting?(): Promise<void> | undefined;
  /**
   * Reads revisions that are completely flushed. undefined: no thread is available. Rejects like a read from begin().
   */
  readHistory(query: HistoryQuery): Promise<EncodedHistory> | undefined;
  /** Pins the backend's current state for a task. undefined: no thread is available. */
  hold(): PinnedBackend | undefined;
  /** Resolves once no thread reads the backend. */
  stop(): Promise<void>;
}
