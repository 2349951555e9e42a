/**
 * History for watchers that fell behind recently. It must cost no more per event than live delivery. Otherwise a member
 * that carried its load before a pause stays overloaded by the watchers that the pause left behind.
 *
 * So it reads and encodes only the events that a watcher is about to be sent, which MissedEvents finds.
 */
import type { MvccEvent } from '../mvcc/event.ts';
import { MissedEvents } from './missed-events.ts';
import { type HistoryChunk, UNIT_BYTES, type WatchHistory } from './ports.ts';
import type { Encoded } from './segments.ts';
import { encodeEventField } from './shared-event.ts';
import { isFiltered, PREV_KV } from './variant.ts';
import type { WatcherRegistry } from './watcher-registry.ts';
import type { RangeGroup } from './watcher.ts';

/** Bounds the matches of one read, if every event is in the range of many groups. */
const MATCHES_MAX = 50_000;
/** Matching this many events of the index is one unit of work. */
const INDEXED_PER_UNIT = 8;

/** For each group, by variant: the first revision that one of its watchers needs. */
type Demand = Map<RangeGroup, (number | undefined)[]>;

interface Fields {
  plain: Encoded | undefined;
  withPrev: Encoded | undefined;
}

export class MissedHistory {
  readonly #history: WatchHistory;
  readonly #registry: WatcherRegistry;
  readonly #index: MissedEvents;

  constructor(history: WatchHistory, registry: WatcherRegistry, indexBytesMax: number) {
    this.#history = history;
    this.#registry = registry;
    this.#index = new MissedEvents(history, indexBytesMax);
  }

  /** The memory that the index uses. */
  get bytes(): number {
    return this.#index.bytes;
  }

  add(revision: number, events: readonly MvccEvent[]): void {
    this.#index.add(revision, events);
  }

  clear(): void {
    this.#index.clear();
  }

  /**
   * About `bytesMax` of the events that the unsynced watchers at `fromRev` or later need, already encoded for them.
   * undefined: that revision has to be read from the store.
   */
  read(fromRev: number, bytesMax: number): HistoryChunk | undefined {
    // A compaction may delete rows of the compact revision itself.
    const batch = fromRev > this.#history.compactRev ? this.#index.read(fromRev) : undefined;
    if (batch === undefined) return undefined;
    const demand = this.#demand(fromRev);
    const events: MvccEvent[] = [];
    const fields: Fields[] = [];
    const groups: RangeGroup[] = [];
    let { nextRev } = batch;
    let bytes = 0;
    let matches = 0;
    let lastRev = fromRev;
    for (const event of batch.events) {
      if (event.main > lastRev && (bytes >= bytesMax || matches >= MATCHES_MAX)) {
        nextRev = event.main;
        break;
      }
      lastRev = event.main;
      groups.length = 0;
      this.#registry.unsyncedIndex.match(event.key, groups);
      matches += groups.length;
      const needed = this.#neededFields(event, groups, demand);
      if (needed.plain === undefined && needed.withPrev === undefined) continue;
      bytes += (needed.plain?.length ?? 0) + (needed.withPrev?.length ?? 0);
      events.push(event);
      fields.push(needed);
    }
    const fieldOf = (at: number, withPrev: boolean): Encoded | undefined =>
      withPrev ? fields[at]?.withPrev : fields[at]?.plain;
    const units = batch.events.length / INDEXED_PER_UNIT + bytes / UNIT_BYTES;
    return { events, nextRev, fieldOf, units: events.length + Math.floor(units) };
  }

  #demand(fromRev: number): Demand {
    const demand: Demand = new Map();
    for (const { group, variant, nextRev } of this.#registry.unsynced) {
      if (group === undefined || nextRev < fromRev) continue;
      let firstRevs = demand.get(group);
      if (firstRevs === undefined) demand.set(group, (firstRevs = []));
      firstRevs[variant] = Math.min(firstRevs[variant] ?? Infinity, nextRev);
    }
    return demand;
  }

  #neededFields(event: MvccEvent, groups: readonly RangeGroup[], demand: Demand): Fields {
    const fields: Fields = { plain: undefined, withPrev: undefined };
    for (const group of groups) {
      const firstRevs = demand.get(group) ?? [];
      for (let variant = 0; variant < firstRevs.length; variant++) {
        if (event.main < (firstRevs[variant] ?? Infinity) || isFiltered(event, variant)) continue;
        if ((variant & PREV_KV) === 0) fields.plain ??= encodeEventField(event, undefined);
        else fields.withPrev ??= encodeEventField(event, this.#history.prevKv(event));
      }
    }
    return fields;
  }
}
