/**
 * Delivers each applied change to the watchers of its key.
 *
 * What a watcher can rely on (test/unit/core/watch/guarantees.test.ts has a test for each):
 *
 * - **Filter**: it gets the events of its range that pass its filters, from its start revision on, and no others.
 * - **Ordered**: events come in order of (main, sub).
 * - **Unique**: no event comes twice.
 * - **Atomic**: the events of one revision come in one response (or in the fragments of one).
 * - **Resumable**: a new watch that starts one after the last revision seen (of an event, or of any response's header)
 *   continues without a gap.
 * - **Reliable**: no event between the first and the last seen is missing. If a compaction removes events that a watcher
 *   still needs, or one revision's events cannot fit into the memory, the watcher is cancelled and its client is notified.
 * - **Bookmarkable**: a progress notice at revision R comes after every event up to R.
 * - **prev_kv exact**: what an event carries is the value just before it, whenever that revision is still readable.
 * - **Create and modify exact**: an event's create_revision, mod_revision and version are those of its own revision.
 *
 * A **synced** watcher has all events up to `currentRev` in its stream's sink, and gets new ones as they are applied. Any
 * other watcher reads history from its position, `nextRev`, until it has caught up. A watcher changes state only between
 * two applied revisions, so no event is lost or duplicated. A slow client uses no more memory than its sink's limit: its
 * watchers stall at the first unsent revision, and resume from history once the sink has drained. The events
 * that are applied meanwhile are indexed, which makes that history cheap to read (missed-history.ts).
 *
 * Behaviour: etcd, section Watch.
 */
import { causesShortage, type Space } from '../base/shortage.ts';
import { assert } from '../base/assert.ts';
import type { MvccEvent } from '../mvcc/event.ts';
import { CatchUp } from './catch-up.ts';
import { FanOut } from './fan-out.ts';
import { Matched } from './matched.ts';
import { MissedHistory } from './missed-history.ts';
import type { HeaderSource, RevisionMemory, WatchAuthorizer, WatchHistory, WatchSink } from './ports.ts';
import { WatchResponseEncoder } from './watch-response-encoder.ts';
import { SharedEvent } from './shared-event.ts';
import { WatcherRegistry } from './watcher-registry.ts';
import type { RangeGroup, Watcher } from './watcher.ts';
import { WatchStream, type Holding, type StreamHost } from './watch-stream.ts';

export interface WatchHubOptions {
  /** Responses to watchers that asked for fragments are cut at this size: max-request-bytes + 512 KiB. */
  readonly fragmentBytes: number;
  /** A response from history takes no more revisions once it has this many bytes of events. */
  readonly responseBytesMax: number;
  /** Revisions with more events are delivered to unsynced watchers in slices. */
  readonly revisionEventsMax: number;
  /** A stream with more than this in its sink gets no more events until it has drained to half of it. */
  readonly streamBacklogBytesMax: number;
  /** When all sinks together hold more than this, `streamBacklogBytesMin` replaces the limit above. */
  readonly hubBacklogBytesMax: number;
  readonly streamBacklogBytesMin: number;
  /** Further watches are refused with "too many requests". */
  readonly watchersMax: number;
  /** Memory limit for the keys and range ends of all watches. Further watches are refused in the same way. */
  readonly keyBytesMax: number;
  /** Memory limit for the index of the events that were applied while a watcher was behind: about 128 bytes each. */
  readonly missedIndexBytesMax: number;
}

export const DEFAULT_WATCH_HUB_OPTIONS: WatchHubOptions = {
  fragmentBytes: 1_572_864 + (512 << 10),
  responseBytesMax: 1 << 20,
  revisionEventsMax: 256,
  streamBacklogBytesMax: 4 << 20,
  hubBacklogBytesMax: 256 << 20,
  streamBacklogBytesMin: 64 << 10,
  watchersMax: 1_000_000,
  keyBytesMax: 128 << 20,
  missedIndexBytesMax: 8 << 20,
};

export interface WatchHubStats {
  readonly streams: number;
  readonly watchers: number;
  /** Watchers that wait for events from history. */
  readonly slowWatchers: number;
  /** Events in sinks that have not drained since. */
  readonly pendingEvents: number;
  /** Bytes in all sinks, as last observed. */
  readonly backlogBytes: number;
  /** Memory used for the index of the events that slow watchers have missed. */
  readonly missedBytes: number;
  /** Total since the start. */
  readonly eventsSent: number;
}

/** The memory that watchers share with other users. */
export interface WatchMemory {
  /** Whether further watches must be refused. */
  readonly isExhausted: boolean;
  /** Whether undelivered responses fill their budget. Streams with a backlog then stall, and none catches up. */
  readonly isShort: boolean;
  /** Calls `resume` once, when the memory is no longer short. */
  whenAvailable(resume: () => void): void;
  setWatchBytes(bytes: number): void;
  /** The memory for watches and connections. Default: unlimited. */
  readonly space?: Space;
  /** Default: a revision of any size is delivered. */
  readonly largeRevision?: RevisionMemory;
}

/** The memory of a watcher and its entry in an index, besides its keys. */
const WATCHER_BYTES = 1024;

export class WatchHub {
  /** Default: only the options limit the watchers. */
  memory: WatchMemory | undefined;
  /** Called when owesHistory has become false. Must not call back into the hub synchronously. */
  onDelivered: (() => void) | undefined;
  readonly #history: WatchHistory;
  readonly #options: WatchHubOptions;
  readonly #wake: () => void;
  readonly #encoder: WatchResponseEncoder;
  readonly #registry = new WatcherRegistry();
  readonly #fanOut: FanOut;
  readonly #missed: MissedHistory;
  readonly #catchUp: CatchUp;
  readonly #host: StreamHost;
  readonly #streams = new Set<WatchStream>();
  /** All revisions up to it were notified, or applied before the hub began. */
  #currentRev: number;
  #backlogBytes = 0;
  #pendingEvents = 0;
  #awaitsMemory = false;
  /** True during a delivery, when the sets that it iterates over must not change. */
  #busy = false;
  /**
   * Operations requested during a delivery. Bounded: a stream closes once, and its transport stops reading when it is
   * full.
   */
  #deferred: (() => void)[] = [];
  readonly #found: RangeGroup[] = [];

  /**
   * `wake` is called when catchUp has new work. It must not call back into the hub synchronously. The provider of
   * `history` must also wake the caller of catchUp when a pending read completes.
   */
  constructor(history: WatchHistory, headers: HeaderSource, options: WatchHubOptions, wake: () => void) {
    this.#history = history;
    this.#options = options;
    this.#wake = wake;
    this.#encoder = new WatchResponseEncoder(headers);
    this.#fanOut = new FanOut(this.#registry, options.fragmentBytes);
    this.#missed = new MissedHistory(history, this.#registry, options.missedIndexBytesMax);
    this.#catchUp = new CatchUp(history, this.#missed, this.#encoder, this.#registry, this.#fanOut, options, {
      memory: () => this.memory?.largeRevision,
      onMemory: wake,
    });
    this.#currentRev = history.currentRev;
    this.#host = this.#makeHost();
  }

  get stats(): WatchHubStats {
    return {
      streams: this.#streams.size,
      watchers: this.#registry.size,
      slowWatchers: this.#registry.slow,
      pendingEvents: this.#pendingEvents,
      backlogBytes: this.#backlogBytes,
      missedBytes: this.#missed.bytes,
      eventsSent: this.#fanOut.eventsSent,
    };
  }

  /** `authorize` is asked at every create request. */
  openStream(sink: WatchSink, authorize?: WatchAuthorizer): WatchStream {
    const stream = new WatchStream(this.#host, sink, authorize);
    this.#streams.add(stream);
    return stream;
  }

  /**
   * Revision `revision` was applied, with these events, in order of sub. Called once for each revision, in order, in the
   * same step as the apply.
   */
  notify(revision: number, events: readonly MvccEvent[]): void {
    assert(revision === this.#currentRev + 1, 'a revision was left out', { revision, currentRev: this.#currentRev });
    this.#currentRev = revision;
    if (this.#registry.size === 0) return;
    this.#run(() => {
      this.#deliver(events);
      if (this.#registry.slow > 0) this.#noteMissed(revision, events);
    });
  }

  /**
   * As notify, for a revision with so many events or bytes that watchers read it from history, in slices. All changed keys lie
   * between `first` and `last`, so watchers of other keys stay synced.
   */
  notifyLarge(revision: number, first: Uint8Array, last: Uint8Array): void {
    assert(revision === this.#currentRev + 1, 'a revision was left out', { revision, currentRev: this.#currentRev });
    this.#currentRev = revision;
    this.#run(() => {
      for (const watcher of this.#registry.synced.all()) {
        if (watcher.nextRev <= revision && watcher.watchesAny(first, last))
          this.#registry.oweRevision(watcher, revision);
      }
    });
  }

  /**
   * Whether a watcher that was synced still waits for a large revision. Compaction must wait meanwhile, because the
   * watcher would already have the events of a small revision.
   */
  get owesHistory(): boolean {
    return this.#registry.owed > 0;
  }

  /** Whether catchUp has something to do. */
  get behind(): boolean {
    return this.#registry.unsynced.size > 0;
  }

  /**
   * Serves unsynced watchers from history for about `unitsMax` units (see UNIT_BYTES). Returns whether there is more
   * to do now. Must not be called during an apply: the store must be at the last notified revision.
   */
  catchUp(unitsMax: number): boolean {
    this.#run(() => this.#catchUp.slice(unitsMax, this.#currentRev), false);
    return this.behind && !this.#catchUp.isWaiting;
  }

  /**
   * Call before catchUp. Returns whether watchers wait for memory. If so, call catchUp only for owesHistory. The hub
   * calls `wake` once there is memory.
   */
  checkMemory(): boolean {
    if (this.memory?.isShort !== true || !this.behind) return false;
    // Only finishing that round returns its memory.
    if (this.memory.largeRevision?.isHeld === true) return false;
    if (this.#awaitsMemory) return true;
    this.#awaitsMemory = true;
    this.memory.whenAvailable(() => {
      this.#awaitsMemory = false;
      this.#wake();
    });
    return true;
  }

  /** Call once per progress-notify interval. Sends progress notifications to idle watchers that asked for them. */
  progressTick(): void {
    this.#run(() => {
      for (const stream of this.#streams) stream.progressTick();
    });
  }

  /**
   * Call after a snapshot has replaced the store. Watchers get the skipped revisions from its history, or are
   * cancelled.
   */
  restored(): void {
    const before = this.#currentRev;
    const now = this.#history.currentRev;
    assert(now >= before, 'the store went back', { before, now });
    this.#run(() => {
      this.#catchUp.abandon();
      this.#missed.clear();
      this.#currentRev = now;
      for (const watcher of this.#registry.synced.all()) {
        const nextRev = Math.max(watcher.nextRev, before + 1);
        if (nextRev <= now) this.#registry.toUnsynced(watcher, nextRev);
      }
    });
  }

  #deliver(events: readonly MvccEvent[]): void {
    const touched = this.#found;
    for (const event of events) {
      const from = touched.length;
      this.#registry.synced.match(event.key, touched);
      if (touched.length === from) continue;
      const shared = new SharedEvent(event, this.#history);
      /** Keeps in `touched` only the groups that this event is the first to reach. */
      let kept = from;
      for (let i = from; i < touched.length; i++) {
        const group = touched[i] as RangeGroup;
        if (group.matched === undefined) {
          group.matched = new Matched(this.#encoder, this.#options.responseBytesMax, undefined);
          touched[kept++] = group;
        }
        group.matched.events.push(shared);
      }
      touched.length = kept;
    }
    for (const group of touched) this.#deliverTo(group);
    touched.length = 0;
  }

  #noteMissed(revision: number, events: readonly MvccEvent[]): void {
    if (events.length <= this.#options.revisionEventsMax) this.#missed.add(revision, events);
  }

  #deliverTo(group: RangeGroup): void {
    const matched = group.matched as Matched;
    group.matched = undefined;
    /** Iterates backwards, because a watcher that stalls leaves the group. */
    for (let i = group.watchers.length - 1; i >= 0; i--) {
      this.#fanOut.deliver(group.watchers[i] as Watcher, matched);
    }
  }

  /** Runs `operation`, then the operations deferred meanwhile. Wakes the caller of catchUp if it has new work. */
  #run(operation: () => void, mayWake = true): void {
    if (this.#busy) {
      this.#deferred.push(operation);
      return;
    }
    const behindBefore = this.#registry.unsynced.size;
    const owed = this.owesHistory;
    this.#busy = true;
    try {
      operation();
      while (this.#deferred.length > 0) {
        const deferred = this.#deferred;
        this.#deferred = [];
        for (const next of deferred) next();
      }
    } finally {
      this.#busy = false;
    }
    if (this.#registry.slow === 0) this.#missed.clear();
    // No further slice would release a large round's memory.
    if (behindBefore > 0 && !this.behind) this.#catchUp.abandon();
    // While a history read is pending, new unsynced watchers may be servable without it.
    const isNew = behindBefore === 0 || (this.#catchUp.isWaiting && this.#registry.unsynced.size > behindBefore);
    if (mayWake && isNew && this.behind) this.#wake();
    if (owed && !this.owesHistory) this.onDelivered?.();
  }

  #holdsTooMuch({ watchers, keyBytes }: Holding, moreBytes: number): boolean {
    const { watchersMax, keyBytesMax } = this.#options;
    const { freeBytes = Infinity, totalBytes = Infinity } = this.memory?.space ?? {};
    return (
      causesShortage(watchers, watchersMax - this.#registry.size, watchersMax) ||
      causesShortage(keyBytes, keyBytesMax - this.#registry.keyBytes - moreBytes, keyBytesMax) ||
      causesShortage(watchers * WATCHER_BYTES + keyBytes, Math.max(0, freeBytes - moreBytes), totalBytes)
    );
  }

  #makeHost(): StreamHost {
    return {
      currentRev: () => this.#currentRev,
      streamBacklogBytesMax: () =>
        this.#backlogBytes > this.#options.hubBacklogBytesMax
          ? this.#options.streamBacklogBytesMin
          : this.#options.streamBacklogBytesMax,
      history: this.#history,
      encoder: this.#encoder,
      registry: this.#registry,
      watchersMax: this.#options.watchersMax,
      keyBytesMax: this.#options.keyBytesMax,
      mustSqueeze: () => this.memory?.isShort === true,
      isOutOfMemory: () => this.memory?.isExhausted === true,
      holdings: new Map(),
      holdsTooMuch: (holding, keyBytes) => this.#holdsTooMuch(holding, keyBytes),
      watchersChanged: () => this.memory?.setWatchBytes(this.#registry.size * WATCHER_BYTES + this.#registry.keyBytes),
      run: (operation) => this.#run(operation),
      backlogChanged: (byBytes, byEvents) => {
        this.#backlogBytes += byBytes;
        this.#pendingEvents += byEvents;
      },
      forget: (stream) => void this.#streams.delete(stream),
    };
  }
}
