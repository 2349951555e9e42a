/** Decides whether a write is so large that it must be applied in slices. */
import type { RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';
import { scanEnd } from '../mvcc/live-scan.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Command } from './command.ts';

/** Writes that touch more keys are applied in slices. Smaller ones take a few milliseconds at most. */
export const LARGE_WRITE_KEYS = 512;

/** The weight of a key whose value is also read, because values may be large. */
const KEYS_PER_VALUE = 8;

/**
 * A range at an explicit revision scans the history of its interval, whose length is unknown beforehand, however few
 * keys are live now. So it exceeds any limit. That includes the current revision, because an earlier write in the same
 * txn makes it a past one.
 */
const KEYS_OF_HISTORY = Number.MAX_SAFE_INTEGER;

export function isLargeWrite(store: MvccStore, command: Command, keysMax: number): boolean {
  switch (command.kind) {
    case 'deleteRange': {
      const { key, rangeEnd, prevKv } = command.request;
      if (rangeEnd.length === 0) return false;
      return new WriteSize(store, keysMax).addRange(key, rangeEnd, prevKv).isLarge;
    }
    case 'txn':
      return new WriteSize(store, keysMax).addTxn(command.request).isLarge;
    case 'leaseRevoke':
      return store.keysOf(command.request.ID, keysMax + 1).length > keysMax;
    default:
      return false;
  }
}

/** Counts the keys that a write touches, and stops at the limit. */
class WriteSize {
  readonly #store: MvccStore;
  #keysLeft: number;

  constructor(store: MvccStore, keysMax: number) {
    this.#store = store;
    this.#keysLeft = keysMax;
  }

  get isLarge(): boolean {
    return this.#keysLeft < 0;
  }

  addRange(key: Uint8Array, rangeEnd: Uint8Array, readsValues: boolean): this {
    if (rangeEnd.length === 0) {
      this.#keysLeft--;
    } else if (!this.isLarge) {
      const weight = readsValues ? KEYS_PER_VALUE : 1;
      const keysMax = Math.floor(this.#keysLeft / weight);
      this.#keysLeft -= weight * this.#store.countUpTo(key, scanEnd(key, rangeEnd), keysMax);
    }
    return this;
  }

  /** Counts both branches, because the comparisons have not been evaluated yet. */
  addTxn({ compare, success, failure }: TxnRequest): this {
    for (const { key, rangeEnd } of compare) this.addRange(key, rangeEnd, true);
    for (const op of success) this.#addOperation(op);
    for (const op of failure) this.#addOperation(op);
    return this;
  }

  #addRead({ key, rangeEnd, revision, countOnly, keysOnly }: RangeRequest): void {
    if (revision > 0 && rangeEnd.length > 0) this.#keysLeft -= KEYS_OF_HISTORY;
    else this.addRange(key, rangeEnd, !countOnly && !keysOnly);
  }

  #addOperation({ requestRange: range, requestDeleteRange: deletes, requestTxn: txn }: RequestOp): void {
    if (txn !== undefined) this.addTxn(txn);
    else if (deletes !== undefined) this.addRange(deletes.key, deletes.rangeEnd, deletes.prevKv);
    else if (range !== undefined) this.#addRead(range);
    else this.#keysLeft--;
  }
}
