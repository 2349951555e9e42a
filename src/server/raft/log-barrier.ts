/**
 * Waits until this member's WAL is durable through a committed index.
 *
 * A member may apply entries that only its peers have synced. Whatever stores the applied state, or reads applied
 * entries from the WAL, must pass this barrier first (docs/internals/raft.md, "Applying before the local sync").
 */
import { assert } from '#core/base/assert.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Raft } from '#core/raft/raft.ts';

export interface LogBarrierDeps {
  readonly raft: Pick<Raft, 'committed' | 'durableIndex'>;
  readonly clock: Clock;
  /** How long untilDurable() waits for a WAL that makes no progress. */
  readonly timeoutMs: number;
}

interface Waiter {
  readonly index: number;
  readonly done: () => void;
  readonly onProgress: (() => void) | undefined;
  /** The durable index at the last check. */
  seenIndex: number;
}

export class LogBarrier {
  readonly #deps: LogBarrierDeps;
  /** At most one for each flush, snapshot and backup task. */
  readonly #waiters = new Set<Waiter>();

  constructor(deps: LogBarrierDeps) {
    this.#deps = deps;
  }

  isDurable(index: number): boolean {
    const { committed, durableIndex } = this.#deps.raft;
    // An uncommitted entry could be replaced after it has passed.
    assert(index <= committed, 'a barrier beyond the commit index', { index, committed });
    return index <= durableIndex;
  }

  /** Calls `done` when `index`, which is not durable yet, becomes durable. The returned function cancels the wait. */
  whenDurable(index: number, done: () => void, onProgress?: () => void): () => void {
    assert(!this.isDurable(index), 'waiting for a durable entry', { index });
    const waiter = { index, done, onProgress, seenIndex: this.#deps.raft.durableIndex };
    this.#waiters.add(waiter);
    return () => void this.#waiters.delete(waiter);
  }

  /** Rejects with Unavailable on `signal`, or once the WAL stops advancing, as on a hung or full disk. */
  untilDurable(index: number, signal?: AbortSignal): Promise<void> {
    if (this.isDurable(index)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (): void => {
        cancelWait();
        cancelTimer();
        signal?.removeEventListener('abort', end);
        if (this.isDurable(index)) resolve();
        else reject(new EtcdError(Code.Unavailable, `the WAL of this member lacks entry ${index}: check its disk`));
      };
      const arm = (): (() => void) => this.#deps.clock.after(signal?.aborted === true ? 0 : this.#deps.timeoutMs, end);
      let cancelTimer = arm();
      const cancelWait = this.whenDurable(index, end, () => {
        cancelTimer();
        cancelTimer = arm();
      });
      signal?.addEventListener('abort', end);
    });
  }

  /** Call whenever the durable index may have advanced. */
  check(): void {
    for (const waiter of this.#waiters) {
      const { durableIndex } = this.#deps.raft;
      if (this.isDurable(waiter.index)) {
        this.#waiters.delete(waiter);
        waiter.done();
      } else if (durableIndex > waiter.seenIndex) {
        waiter.seenIndex = durableIndex;
        waiter.onProgress?.();
      }
    }
  }
}
