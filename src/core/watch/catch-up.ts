import { assert } from '../base/assert.ts';
import type { MvccEvent } from '../mvcc/event.ts';
import { REVISION_BYTES_MAX } from '../mvcc/history.ts';
import type { FanOut } from './fan-out.ts';
import { LargeRound, type LargeRoundDeps } from './large-round.ts';
import { Matched } from './matched.ts';
import type { MissedHistory } from './missed-history.ts';
import { type HistoryChunk, READ_BYTES_PER_UNIT, UNIT_BYTES, type WatchHistory } from './ports.ts';
import type { WatchResponseEncoder } from './watch-response-encoder.ts';
import { SharedEvent } from './shared-event.ts';
import { isFiltered, PREV_KV } from './variant.ts';
import type { WatcherRegistry } from './watcher-registry.ts';
import type { RangeGroup, Watcher } from './watcher.ts';

/** Revisions that one response from history can span, as in etcd; a round reads no more events than this. */
export const ROUND_ROWS_MAX = 1000;
const ROUND_BYTES_MAX = 4 << 20;
/** Bounds the memory of a round in which every event matches many groups. */
const ROUND_REFERENCES_MAX = 50_000;
/** Bounds the events of a round together with their previous values, which ROUND_BYTES_MAX does not count. */
const ROUND_WITH_PREV_BYTES_MAX = 2 * ROUND_BYTES_MAX;
/** Checking this many watchers counts as one unit of work. */
const WATCHERS_SEEN_PER_UNIT = 64;

interface Match {
  readonly event: SharedEvent;
  readonly groups: readonly RangeGroup[];
}

/** A batch of history, matched once and being delivered to the watchers that need it. */
interface Round {
  readonly number: number;
  /** Once served, a participating watcher has every event below this revision. */
  readonly to: number;
  /** A compaction above this revision ends the round, because compacted previous values must not be sent. */
  readonly compactRevMax: number;
  /** Sorted by nextRev. Those from index `at` on whose `round` still equals `number` are yet to be served. */
  readonly watchers: readonly Watcher[];
  at: number;
  readonly groups: readonly RangeGroup[];
}

const LARGE_ROUND_BYTES_MAX = 64 << 20;

export interface CatchUpOptions {
  /** It follows the memory limit. */
  readonly hubBacklogBytesMax: number;
  readonly responseBytesMax: number;
  readonly fragmentBytes: number;
  /** A revision with more events is read, matched and encoded in slices. */
  readonly revisionEventsMax: number;
}

/**
 * Brings unsynced watchers up to the current revision, in rounds. Each round reads one batch of history for all
 * watchers whose nextRev lies within it.
 *
 * Rounds start alternately at the watcher that is furthest behind and near the one that is least behind. The first kind
 * reads each event once for all watchers that need it, and prevents starvation. The second kind keeps nearly synced
 * watchers from waiting for those that are far behind.
 */
export class CatchUp {
  readonly #history: WatchHistory;
  readonly #missed: MissedHistory;
  readonly #encoder: WatchResponseEncoder;
  readonly #registry: WatcherRegistry;
  readonly #fanOut: FanOut;
  readonly #responseBytesMax: number;
  readonly #largeDeps: LargeRoundDeps;
  #round: Round | undefined;
  /** Replaces #round for a revision with too many events for one slice. */
  #large: LargeRound | undefined;
  #rounds = 0;
  /** The next batch is being read on another thread, or a large round waits for memory. There is nothing to do. */
  isWaiting = false;

  constructor(
    history: WatchHistory,
    missed: MissedHistory,
    encoder: WatchResponseEncoder,
    registry: WatcherRegistry,
    fanOut: FanOut,
    options: CatchUpOptions,
    host: Pick<LargeRoundDeps, 'memory' | 'onMemory'>,
  ) {
    const { responseBytesMax, fragmentBytes, revisionEventsMax } = options;
    this.#history = history;
    this.#missed = missed;
    this.#encoder = encoder;
    this.#registry = registry;
    this.#fanOut = fanOut;
    this.#responseBytesMax = responseBytesMax;
    const onSent = (events: number): void => {
      fanOut.eventsSent += events;
    };
    const roundBytesMax = (): number => Math.min(options.hubBacklogBytesMax, LARGE_ROUND_BYTES_MAX);
    this.#largeDeps = {
      history,
      encoder,
      registry,
      fragmentBytes,
      roundBytesMax,
      eventsPerStep: revisionEventsMax,
      onSent,
      ...host,
    };
  }

  /** Works for about `unitsMax` units, plus at most one batch of history. Returns whether there is more to do. */
  slice(unitsMax: number, currentRev: number): boolean {
    const { unsynced } = this.#registry;
    let units = unitsMax;
    this.isWaiting = false;
    if (this.#round !== undefined && this.#history.compactRev > this.#round.compactRevMax) this.abandon();
    while (units > 0 && unsynced.size > 0 && !this.isWaiting) {
      if (this.#large !== undefined) {
        units -= this.#stepLarge(this.#large, currentRev);
        continue;
      }
      if (this.#round === undefined) units -= this.#begin(Math.min(unitsMax, ROUND_ROWS_MAX), currentRev);
      if (this.#round !== undefined) units -= this.#serve(this.#round, units, currentRev);
    }
    if (unsynced.size === 0) this.abandon();
    return unsynced.size > 0;
  }

  /** Drops the current round. Watchers that it has not served keep their position. */
  abandon(): void {
    for (const group of this.#round?.groups ?? []) group.matched = undefined;
    this.#round = undefined;
    this.#large?.close();
    this.#large = undefined;
  }

  /** Returns the units used. */
  #stepLarge(large: LargeRound, currentRev: number): number {
    const units = large.isWaiting ? 0 : large.step(currentRev);
    if (large.isOver) this.abandon();
    this.isWaiting = large.isWaiting;
    // Pending writes may hold the memory, so applying must not wait for this round.
    if (large.isWaiting) this.#registry.dropOwed();
    return units;
  }

  /** Reads and matches the next batch. Returns the units used. */
  #begin(rowsMax: number, currentRev: number): number {
    this.#cancelCompacted();
    const { unsynced } = this.#registry;
    if (unsynced.size === 0) return 1;
    const next = this.#read(rowsMax, currentRev);
    if (next === undefined) {
      this.isWaiting = true;
      return 1;
    }
    this.#rounds++;
    const { from, chunk } = next;
    assert(chunk.nextRev >= from, 'history goes back', { from, nextRev: chunk.nextRev });
    const { matches, to, bytes } = this.#match(chunk, from, currentRev);
    if (to === from) {
      this.#large = new LargeRound(this.#largeDeps, this.#rounds, from);
      return 1 + this.#largeDeps.eventsPerStep;
    }
    const lastHeaderRev = to > currentRev ? currentRev : undefined;
    const groups: RangeGroup[] = [];
    for (const { event, groups: matching } of matches) {
      for (const group of matching) {
        if (group.matched === undefined) {
          group.matched = new Matched(this.#encoder, this.#responseBytesMax, lastHeaderRev);
          groups.push(group);
        }
        group.matched.events.push(event);
      }
    }
    const watchers: Watcher[] = [];
    for (const watcher of unsynced) {
      if (watcher.nextRev < from || watcher.nextRev >= to) continue;
      watcher.round = this.#rounds;
      watchers.push(watcher);
    }
    watchers.sort(byPosition);
    const compactRevMax = Math.max(this.#history.compactRev, from - 1);
    this.#round = { number: this.#rounds, to, compactRevMax, watchers, at: 0, groups };
    return 1 + unitsOf(chunk, bytes) + Math.floor(unsynced.size / WATCHERS_SEEN_PER_UNIT);
  }

  /**
   * Reads the batch for this round's starting point, or else for the other one. undefined if both are still being read.
   */
  #read(rowsMax: number, currentRev: number): { from: number; chunk: HistoryChunk } | undefined {
    const wantsPrev = this.#isPrevWanted();
    for (const isFromBack of [this.#rounds % 2 === 1, this.#rounds % 2 === 0]) {
      const from = this.#start(rowsMax, isFromBack);
      assert(from <= currentRev, 'a watcher catches up with the future', { from, currentRev });
      const chunk =
        this.#missed.read(from, this.#responseBytesMax) ??
        this.#history.read(from, rowsMax, ROUND_BYTES_MAX, this.#largeDeps.eventsPerStep, wantsPrev);
      if (chunk !== undefined) return { from, chunk };
    }
    return undefined;
  }

  #isPrevWanted(): boolean {
    for (const { variant } of this.#registry.unsynced) if ((variant & PREV_KV) !== 0) return true;
    return false;
  }

  /** For a round that starts at `from`: the first revision at which each group needs previous values of such events. */
  #prevWantedFrom(from: number, event: MvccEvent): Map<RangeGroup, number> {
    const revisions = new Map<RangeGroup, number>();
    for (const { variant, group, nextRev } of this.#registry.unsynced) {
      if ((variant & PREV_KV) === 0 || group === undefined || nextRev < from || isFiltered(event, variant)) continue;
      revisions.set(group, Math.min(nextRev, revisions.get(group) ?? Infinity));
    }
    return revisions;
  }

  /**
   * Matches events to groups. `to` is the first revision not covered; it is lowered if the round or a revision is too
   * large. `bytes` is the size of the events that need their previous values.
   */
  #match(chunk: HistoryChunk, from: number, currentRev: number): { matches: Match[]; to: number; bytes: number } {
    const matches: Match[] = [];
    const to = Math.min(chunk.nextRev, currentRev + 1);
    let references = 0;
    let bytes = 0;
    let last = from;
    let [matchesBeforeLast, bytesBeforeLast] = [0, 0];
    const { fieldOf } = chunk;
    const prevFromByType: Map<RangeGroup, number>[] = [];
    for (const [i, event] of chunk.events.entries()) {
      const { main } = event;
      assert(main >= last && main < chunk.nextRev, 'history out of order', { main, last, nextRev: chunk.nextRev });
      if (main >= to) break;
      const isFull = references >= ROUND_REFERENCES_MAX || bytes >= ROUND_WITH_PREV_BYTES_MAX;
      if (main > last && isFull) return { matches, to: main, bytes };
      if (main > last) {
        matchesBeforeLast = matches.length;
        bytesBeforeLast = bytes;
      } else if (bytes - bytesBeforeLast > REVISION_BYTES_MAX) {
        return { matches: matches.slice(0, matchesBeforeLast), to: main, bytes };
      }
      last = main;
      const groups: RangeGroup[] = [];
      this.#registry.unsyncedIndex.match(event.key, groups);
      if (groups.length === 0) continue;
      references += groups.length;
      const shared = new SharedEvent(event, this.#history);
      if (fieldOf !== undefined) shared.setFields(fieldOf(i, false), fieldOf(i, true));
      const prevFrom = (prevFromByType[event.type] ??= this.#prevWantedFrom(from, event));
      if (groups.some((group) => (prevFrom.get(group) ?? Infinity) <= main)) bytes += shared.field(true).length;
      matches.push({ event: shared, groups });
    }
    return { matches, to, bytes };
  }

  /** Delivers the batch to the round's watchers until the units are used up. Returns the units used. */
  #serve(round: Round, unitsMax: number, currentRev: number): number {
    let units = 0;
    for (; round.at < round.watchers.length && units < unitsMax; round.at++) {
      const watcher = round.watchers[round.at] as Watcher;
      if (watcher.round !== round.number) continue;
      units++;
      if (watcher.nextRev < this.#history.compactRev) {
        watcher.stream.cancelCompacted(watcher);
        continue;
      }
      const matched = watcher.group?.matched;
      if (matched !== undefined) {
        const bytesWritten = this.#fanOut.deliver(watcher, matched);
        if (bytesWritten < 0) continue;
        units += Math.floor(bytesWritten / UNIT_BYTES);
      }
      watcher.nextRev = round.to;
      if (round.to > currentRev) this.#registry.toSynced(watcher);
      // Otherwise the next round would read and encode events that the stream cannot take.
      else if (matched !== undefined && watcher.stream.full) this.#registry.toStalled(watcher, round.to);
    }
    if (round.at === round.watchers.length) this.abandon();
    return units;
  }

  #cancelCompacted(): void {
    const { compactRev } = this.#history;
    for (const watcher of this.#registry.unsynced) {
      if (watcher.nextRev < compactRev) watcher.stream.cancelCompacted(watcher);
    }
  }

  /** The revision at which the next round starts: see the class comment. */
  #start(rowsMax: number, isFromBack: boolean): number {
    let lowest = Infinity;
    let highest = 0;
    for (const { nextRev } of this.#registry.unsynced) {
      if (nextRev < lowest) lowest = nextRev;
      if (nextRev > highest) highest = nextRev;
    }
    if (isFromBack) return lowest;
    let start = highest;
    for (const { nextRev } of this.#registry.unsynced) {
      if (nextRev < start && nextRev > highest - rowsMax) start = nextRev;
    }
    return start;
  }
}

function unitsOf({ events, fieldOf, units }: HistoryChunk, withPrevBytes: number): number {
  if (units !== undefined) return units;
  // A batch that is already encoded comes from another thread.
  const readBytes = fieldOf === undefined ? events.reduce((sum, { kv }) => sum + kv.length, 0) : 0;
  return Math.max(events.length, Math.floor(Math.max(readBytes, withPrevBytes) / READ_BYTES_PER_UNIT));
}

function byPosition(a: Watcher, b: Watcher): number {
  return a.nextRev - b.nextRev;
}
