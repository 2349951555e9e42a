/** Who reads the database off this thread: long ranges, and all of it. */
import type { RangeTask } from '../../mvcc/range-task.ts';
import type { HashKv } from '../../mvcc/hash-kv.ts';
import type { PackedLayer } from '../../mvcc/packed-layer.ts';
import type { ChunkCut } from '../../mvcc/range-chunk.ts';
import type { EncodedHistory, HistoryQuery } from '../../watch/encoded-history.ts';
import type { WorkerRead } from '../api/large-reads.ts';

export interface WorkerResponse {
  /** Field `kvs` of a RangeResponse, in pieces end to end. */
  readonly pieces: readonly Uint8Array[];
  readonly count: number;
  readonly more: boolean;
  /** Of a chunk that others follow. */
  readonly cut: ChunkCut | undefined;
}

/** What takes all of the database; its answer has the type of the same name in TaskResults. */
export type WorkerTask =
  | { readonly kind: 'hashKv'; readonly revision: number; readonly currentRev: number; readonly compactRev: number }
  /** Writes etcd's database file, with these rows in bucket `meta`; answers with its size. */
  | { readonly kind: 'snapshot'; readonly path: string; readonly meta: ReadonlyMap<string, Uint8Array> };

export interface TaskResults {
  readonly hashKv: HashKv;
  readonly snapshot: number;
}

/** Asks for etcd's database file in pieces of this size, with these rows in bucket `meta`. */
export interface SnapshotOrder {
  readonly meta: ReadonlyMap<string, Uint8Array>;
  readonly pieceBytes: number;
}

export interface SnapshotChunk {
  readonly pieces: readonly Uint8Array[];
  /** The size of the whole file. */
  readonly sizeBytes: number;
}

/** A snapshot as a thread hands it over. The thread goes on only as fast as portions are taken. */
export interface SnapshotChunks {
  /** undefined after the last one, and after close(). One call at a time. Rejects where the thread fails. */
  next(): Promise<SnapshotChunk | undefined>;
  /** May be called again. */
  close(): void;
}

/** A snapshot from its start, as far as a thread gets with it. If the thread fails, the stream just ends early, and the caller gets the rest from a file. */
export interface SnapshotStream {
  /** It is undefined if no piece will come. */
  readonly sizeBytes: Promise<number | undefined>;
  /** May be called once sizeBytes has resolved. Resolves with undefined when no more pieces will come. */
  next(): Promise<readonly Uint8Array[] | undefined>;
  /** May be called again. */
  close(): void;
}

/** The backend as it was when it was held. It serves one call of run() or snapshot(). */
export interface PinnedBackend {
  /** `layers`: what the backend lacked then, newest first. */
  run<T extends WorkerTask>(layers: readonly PackedLayer[], task: T): Promise<TaskResults[T['kind']]>;
  /** `layers` as for run(). It is released when the portions end or are closed. undefined: nobody can just now. */
  snapshot(layers: readonly PackedLayer[], order: SnapshotOrder): SnapshotChunks | undefined;
  /** May be called again. */
  release(): void;
}

/** A range of more keys takes so long that handing it over, or looking whether somebody reads the same, takes less. */
export const LONG_RANGE_KEYS = 1000;

export interface Readers {
  /** What concerns no more keys takes less than handing it over. */
  readonly keysMin: number;
  /**
   * Reads `range` from the backend as it is now. undefined: nobody can just now. A read that rejects says nothing of the range: it is to be
   * read here.
   */
  begin(range: RangeTask): WorkerRead<WorkerResponse> | undefined;
  /** There is something to read: what takes a while to begin may begin now. May be called again. */
  prepare(): void;
  /** Of revisions that the backend has whole. undefined: nobody can just now. Rejects as begin's reads do. */
  readHistory(query: HistoryQuery): Promise<EncodedHistory> | undefined;
  /** For a task. undefined: nobody can just now. */
  hold(): PinnedBackend | undefined;
  /** Resolves when nobody reads the backend any more. */
  stop(): Promise<void>;
}
