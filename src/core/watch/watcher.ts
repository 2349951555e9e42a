import { compareBytes } from '../base/bytes.ts';
import type { Matched } from './matched.ts';
import type { Encoded } from './segments.ts';

/**
 * synced: has every event up to the current revision that it asked for; gets new ones as they are applied.
 * unsynced: is given events from history.
 * stalled: its stream is over its limit; waits, outside of every index, until the stream has drained.
 * compacted: its next event was compacted and the client was notified; gets no events, but keeps its ID until cancelled.
 * closed: gets nothing any more.
 */
export type WatcherState = 'synced' | 'unsynced' | 'stalled' | 'compacted' | 'closed';

export interface WatcherOptions {
  readonly id: bigint;
  readonly key: Uint8Array;
  /** undefined: exactly `key`; empty: every key from `key` on; otherwise the exclusive end of the range. */
  readonly end: Uint8Array | undefined;
  /** As the client gave it: 0 is "from now on". */
  readonly startRev: number;
  /** NO_PUT | NO_DELETE | PREV_KV. */
  readonly variant: number;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
}

/** The stream of a watcher, see WatchStream. */
export interface WatcherStream {
  readonly full: boolean;
  readonly stalled: Set<Watcher>;
  sendEvents(response: Encoded, events: number): void;
  cancelCompacted(watcher: Watcher, firstRev?: number): void;
}

/** The watchers of one range: matching is done once for all of them. */
export class RangeGroup {
  readonly key: Uint8Array;
  /** Empty means unbounded. Unused for a single key. */
  readonly end: Uint8Array;
  /** In no particular order; never empty while the group is in the index. */
  readonly watchers: Watcher[] = [];
  /** The events that matched in the current delivery; undefined between deliveries. */
  matched: Matched | undefined;

  constructor(key: Uint8Array, end: Uint8Array) {
    this.key = key;
    this.end = end;
  }
}

/**
 * Ids below this have their encoded responses shared between streams: every client numbers its watches from 0, so streams
 * of the same kind of client have the same ids.
 */
export const SHARED_IDS = 128;

export class Watcher {
  readonly stream: WatcherStream;
  readonly id: bigint;
  readonly key: Uint8Array;
  readonly end: Uint8Array | undefined;
  readonly startRev: number;
  readonly variant: number;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  /** The id as a number if it is below SHARED_IDS, otherwise -1. */
  readonly sharedSlot: number;
  /** Field 2 of its responses, encoded. */
  readonly idField: Uint8Array;

  /** Changed by WatcherRegistry only. */
  state: WatcherState = 'closed';
  /**
   * The watcher has all requested events below this revision, and none from it on. For a synced watcher it is only a
   * lower bound: everything up to the hub's current revision is delivered.
   */
  nextRev: number;
  /** Its group in an index; undefined if it is in no index. */
  group: RangeGroup | undefined;
  /** Its index in group.watchers. */
  groupSlot = -1;
  /** The catch-up round it takes part in; 0: none. Every change of state ends it. */
  round = 0;
  /** It was synced when a large revision was applied, and is still catching up. Changed by WatcherRegistry only. */
  isOwed = false;
  /** No event was sent since the last progress tick. */
  quiet = true;

  constructor(stream: WatcherStream, options: WatcherOptions, nextRev: number) {
    this.stream = stream;
    this.id = options.id;
    this.key = options.key;
    this.end = options.end;
    this.startRev = options.startRev;
    this.variant = options.variant;
    this.fragment = options.fragment;
    this.progressNotify = options.progressNotify;
    this.sharedSlot = options.id >= 0n && options.id < BigInt(SHARED_IDS) ? Number(options.id) : -1;
    this.idField = encodeIdField(options.id);
    this.nextRev = nextRev;
  }

  /** Whether any of the keys from `first` to `last` is in its range. */
  watchesAny(first: Uint8Array, last: Uint8Array): boolean {
    const { key, end } = this;
    if (compareBytes(key, last) > 0) return false;
    if (end === undefined) return compareBytes(key, first) >= 0;
    return end.length === 0 || compareBytes(end, first) > 0;
  }
}

const ID_TAG = (2 << 3) | 0;

function encodeIdField(id: bigint): Uint8Array {
  if (id === 0n) return new Uint8Array(0);
  const bytes = [ID_TAG];
  let rest = BigInt.asUintN(64, id);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  bytes.push(Number(rest));
  return new Uint8Array(bytes);
}
