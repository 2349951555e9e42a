/** What the watch hub needs from the store below it and from the transport above it. */
import type { MvccEvent } from '../mvcc/event.ts';
import type { RevisionPart } from '../mvcc/history.ts';
import type { Encoded } from './segments.ts';

/** Encoding this many bytes is one unit of work, like reading one event or sending one response. */
export const UNIT_BYTES = 1024;
/** So is reading this many. Otherwise one slice could copy hundreds of large values. */
export const READ_BYTES_PER_UNIT = 4096;

export interface HistoryChunk {
  /** All events from `fromRev` up to but without `nextRev`, in order of (main, sub). Those that no watcher needs may be missing. */
  readonly events: readonly MvccEvent[];
  /** The first revision not covered. If it equals `fromRev`, that revision is too large: see readPart. */
  readonly nextRev: number;
  /** The WatchResponse field of the event at this index, if it is already encoded. */
  readonly fieldOf?: ((event: number, withPrev: boolean) => Encoded | undefined) | undefined;
  /** The work units that reading took. Default: one per event, or more for large values. */
  readonly units?: number | undefined;
}

/** The store as the hub reads it. */
export interface WatchHistory {
  readonly currentRev: number;
  /** Reads below it are refused; the revision itself can still be read. */
  readonly compactRev: number;
  /**
   * Reads complete revisions from `fromRev` on (compactRev <= fromRev <= currentRev). Stops after about `unitsMax`
   * events (a few hundred if a worker reads them) or `bytesMax` bytes, and before the first revision with more than
   * `revisionEventsMax` events or REVISION_BYTES_MAX. `wantsPrev` announces that prev_kv will be needed too.
   *
   * Returns undefined while a worker is reading them. The hub's catchUp must be called again once they have arrived.
   */
  read(
    fromRev: number,
    unitsMax: number,
    bytesMax: number,
    revisionEventsMax: number,
    wantsPrev: boolean,
  ): HistoryChunk | undefined;
  /**
   * Up to `eventsMax` events of one revision (compactRev <= revision), from sub revision `fromSub` on. `nextSub` says
   * where to continue.
   */
  readPart(revision: number, fromSub: number, eventsMax: number): RevisionPart;
  /** The encoded mvccpb.KeyValue of a put above the compact revision. */
  kvAt(main: number, sub: number): Uint8Array | undefined;
  /**
   * The encoded mvccpb.KeyValue that the event replaced; undefined if there was none. Also undefined if the revision
   * before the event is compacted, even if its row still exists: the result must not depend on the compaction's
   * progress.
   */
  prevKv(event: MvccEvent): Uint8Array | undefined;
}

/** The memory for the responses of one large revision, while they are built. */
export interface RevisionMemory {
  /** Whether others may be waiting for what it holds. */
  readonly isHeld: boolean;
  /** Whether no wait would free this much. */
  isTooLarge(bytes: number): boolean;
  /** Returns whether the responses may take this much in all. */
  tryGrow(bytes: number): boolean;
  /** The responses were dropped at this size. Calls `resume` once it holds more, and not synchronously. */
  wait(bytes: number, resume: () => void): void;
  /** Also ends a wait. */
  release(): void;
  noteCancelled(revision: number, watchers: number): void;
}

/** What goes into response headers besides the revision. */
export interface HeaderSource {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly raftTerm: number;
  /** 0 while this member knows no leader. */
  readonly leaderId: bigint;
}

/** The send queue of one stream. It is FIFO, and drops nothing while the stream is open. */
export interface WatchSink {
  /** Takes one encoded WatchResponse. The bytes are shared with other streams: they must never be written to. */
  send(bytes: Uint8Array): void;
  /** As send, for a response that consists of segments. */
  sendSegments(segments: readonly Uint8Array[]): void;
  /** Bytes taken and not yet handed to the network. */
  readonly backlogBytes: number;
  /** A watch was refused because of the limit on watches or on their keys. */
  overLimit?(): void;
}

/**
 * Returns why a watch is rejected (its cancel_reason), or undefined to permit it. `rangeEnd` is as the client sent it.
 */
export type WatchAuthorizer = (key: Uint8Array, rangeEnd: Uint8Array) => string | undefined;
