/**
 * Keeps revisions readable for chunked reads, which pin no view of the database. A compaction beyond a held revision
 * applies at once, but its deletions wait. To all other code, and after a restart, it is just an unfinished compaction.
 *
 * A hold that delays no compaction costs nothing, so only a snapshot's installation ends it.
 */
import { assert } from '#core/base/assert.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';

/** How long one read may delay a compaction. It equals kube-apiserver's compaction interval. */
export const DELAY_MS_MAX = 5 * 60_000;
/** How often the deadlines and the free space are checked while a compaction is delayed. */
const CHECK_MS = 100;

export interface RevisionHoldsDeps {
  readonly clock: Clock;
  /** The revision of the latest accepted compaction. */
  readonly compactRev: () => number;
  /** Whether writes are refused for lack of space. */
  readonly isShortOfSpace: () => boolean;
}

interface Hold {
  readonly revision: number;
  readonly onEnded: (error: EtcdError) => void;
  /** Infinity until the hold delays a compaction. */
  deadlineMs: number;
}

export class RevisionHolds {
  readonly #deps: RevisionHoldsDeps;
  readonly #holds = new Set<Hold>();
  /** The holds below the compact revision. */
  readonly #delaying = new Set<Hold>();
  /** The compaction that waits. A later hold cannot be below its revision, so overlapping reads cannot starve it. */
  #waiter: { readonly holds: Set<Hold>; readonly resolve: () => void } | undefined;
  #cancelCheck: (() => void) | undefined;

  constructor(deps: RevisionHoldsDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#holds.size;
  }

  /** Returns an idempotent function that releases the hold. After `onEnded`, the revision must not be read. */
  hold(revision: number, onEnded: (error: EtcdError) => void): () => void {
    assert(revision >= this.#deps.compactRev(), 'a compacted revision cannot be held', { revision });
    const hold = { revision, onEnded, deadlineMs: Infinity };
    this.#holds.add(hold);
    return () => this.#release(hold);
  }

  /** Sets the deadline of each hold below the compact revision. Call after a compaction is accepted. */
  noteCompaction(): void {
    const { clock, compactRev } = this.#deps;
    for (const hold of this.#holds) {
      if (hold.revision >= compactRev()) continue;
      hold.deadlineMs = Math.min(hold.deadlineMs, clock.monotonicMs() + DELAY_MS_MAX);
      this.#delaying.add(hold);
    }
    this.#scheduleCheck();
  }

  /** Resolves once the compaction noted last may delete. undefined: it may do so now. One caller at a time. */
  whenReleased(): Promise<void> | undefined {
    if (this.#delaying.size === 0) return undefined;
    return new Promise((resolve) => {
      this.#waiter = { holds: new Set(this.#delaying), resolve };
    });
  }

  /** Ends every hold, because a snapshot replaces the database. */
  endAll(): void {
    for (const hold of this.#holds) this.#end(hold, 'this member is installing a snapshot; retry the request');
  }

  #scheduleCheck(): void {
    if (this.#delaying.size > 0) this.#cancelCheck ??= this.#deps.clock.after(CHECK_MS, () => this.#check());
  }

  #check(): void {
    this.#cancelCheck = undefined;
    const nowMs = this.#deps.clock.monotonicMs();
    const isShort = this.#deps.isShortOfSpace();
    for (const hold of this.#delaying) {
      if (isShort) this.#end(hold, 'it delayed a compaction while space is short; retry the request');
      else if (nowMs >= hold.deadlineMs) this.#end(hold, 'it delayed a compaction for too long; retry with a limit');
    }
    this.#scheduleCheck();
  }

  #end(hold: Hold, cause: string): void {
    this.#release(hold);
    hold.onEnded(new EtcdError(Code.Unavailable, `the range at revision ${hold.revision} was ended because ${cause}`));
  }

  #release(hold: Hold): void {
    this.#holds.delete(hold);
    this.#delaying.delete(hold);
    if (this.#delaying.size === 0) {
      this.#cancelCheck?.();
      this.#cancelCheck = undefined;
    }
    this.#waiter?.holds.delete(hold);
    if (this.#waiter?.holds.size !== 0) return;
    this.#waiter.resolve();
    this.#waiter = undefined;
  }
}
