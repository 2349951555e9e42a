import { assert } from '../base/assert.ts';
import { RangeIndex } from './range-index.ts';
import type { Watcher, WatcherState } from './watcher.ts';

/**
 * Tracks the state of every watcher. A watcher is in exactly one of: the synced index, the unsynced index and set, the
 * stalled set of its stream, or none of these (compacted, closed).
 */
export class WatcherRegistry {
  readonly synced = new RangeIndex();
  readonly unsyncedIndex = new RangeIndex();
  readonly unsynced = new Set<Watcher>();
  /**
   * The number of watchers that were synced when a large revision was applied and are still catching up. Compaction
   * must wait until it is 0, or they could lose events that a small revision would have delivered immediately.
   */
  #owed = 0;
  #stalled = 0;
  #keyBytes = 0;
  #compacted = 0;

  /** Watchers that are not closed. */
  get size(): number {
    return this.synced.watchers + this.unsynced.size + this.#stalled + this.#compacted;
  }

  /** The size of the keys and range ends of all watchers that are not closed. */
  get keyBytes(): number {
    return this.#keyBytes;
  }

  /** The number of watchers that are behind: unsynced or stalled. */
  get slow(): number {
    return this.unsynced.size + this.#stalled;
  }

  get owed(): number {
    return this.#owed;
  }

  /** Moves a synced watcher that is to read `revision`, just applied, from history. */
  oweRevision(watcher: Watcher, revision: number): void {
    this.toUnsynced(watcher, revision);
    watcher.isOwed = true;
    this.#owed++;
  }

  /** Lets a compaction proceed, as if the owed watchers had stalled. */
  dropOwed(): void {
    if (this.#owed === 0) return;
    for (const watcher of this.unsynced) watcher.isOwed = false;
    this.#owed = 0;
  }

  toSynced(watcher: Watcher): void {
    this.#leave(watcher);
    this.#enter(watcher, 'synced');
    this.synced.add(watcher);
  }

  /** Events from `nextRev` on are to come from history. */
  toUnsynced(watcher: Watcher, nextRev: number): void {
    assert(nextRev >= watcher.nextRev, 'a watcher would go back', { from: watcher.nextRev, to: nextRev });
    this.#leave(watcher);
    this.#enter(watcher, 'unsynced');
    watcher.nextRev = nextRev;
    this.unsynced.add(watcher);
    this.unsyncedIndex.add(watcher);
  }

  /** Events from `nextRev` on are to come from history, once the stream has drained. */
  toStalled(watcher: Watcher, nextRev: number): void {
    assert(nextRev >= watcher.nextRev, 'a watcher would go back', { from: watcher.nextRev, to: nextRev });
    this.#leave(watcher);
    this.#enter(watcher, 'stalled');
    watcher.nextRev = nextRev;
    watcher.stream.stalled.add(watcher);
    this.#stalled++;
  }

  toCompacted(watcher: Watcher): void {
    this.#leave(watcher);
    this.#enter(watcher, 'compacted');
    this.#compacted++;
  }

  close(watcher: Watcher): void {
    this.#leave(watcher);
    this.#enter(watcher, 'closed');
  }

  #enter(watcher: Watcher, state: WatcherState): void {
    const wasClosed = watcher.state === 'closed';
    if (wasClosed && state !== 'closed') this.#keyBytes += keyBytesOf(watcher);
    else if (!wasClosed && state === 'closed') this.#keyBytes -= keyBytesOf(watcher);
    watcher.state = state;
    watcher.round = 0;
    if (watcher.isOwed) this.#owed--;
    watcher.isOwed = false;
  }

  #leave(watcher: Watcher): void {
    if (watcher.state === 'synced') this.synced.remove(watcher);
    else if (watcher.state === 'unsynced') {
      this.unsynced.delete(watcher);
      this.unsyncedIndex.remove(watcher);
    } else if (watcher.state === 'stalled') {
      watcher.stream.stalled.delete(watcher);
      this.#stalled--;
    } else if (watcher.state === 'compacted') this.#compacted--;
  }
}

export function keyBytesOf({ key, end }: Watcher): number {
  return key.length + (end?.length ?? 0);
}
