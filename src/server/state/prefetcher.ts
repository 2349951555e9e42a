/**
 * Keeps cold pages from blocking the event loop: while reads miss the page cache, a committed entry is applied only after
 * the storage thread has read the pages of its keys.
 *
 * A prefetch returns no data, and applying reads afresh. Its failure or timeout therefore costs only time.
 */
import Denque from 'denque';
import { EMPTY, equalBytes } from '#core/base/bytes.ts';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';
import type { TxnRequest } from '#core/gen/rpc.ts';
import type { Clock } from '#core/ports/clock.ts';
import { readEntry } from './read-entry.ts';
import type { StorageWorker } from './storage-worker.ts';

/** A batch ends with the entry that brings it to this many keys. */
const BATCH_KEYS = 64;
/** How long applying waits for one batch. */
const TIMEOUT_MS = 500;

export class Prefetcher {
  readonly #worker: StorageWorker;
  readonly #clock: Clock;
  readonly #onReady: () => void;
  /** The entries after the running batch. */
  /** Replaced instead of cleared, because clear() allocates the queue's largest capacity again. */
  #entries = new Denque<Entry>();
  /** late: the running batch has timed out, and no entry waits until it ends. */
  #state: 'idle' | 'reading' | 'late' = 'idle';
  /** The first index of the running batch. */
  #fromIndex = 0;

  /** `onReady` is called when mustWait() may have changed. */
  constructor(worker: StorageWorker, clock: Clock, onReady: () => void) {
    this.#worker = worker;
    this.#clock = clock;
    this.#onReady = onReady;
  }

  /** Takes newly committed entries, in log order. */
  add(entries: readonly Entry[]): void {
    if (this.#state === 'late' || !this.#worker.isCold) return;
    for (const entry of entries)
      if (entry.type === EntryType.EntryNormal && entry.data.length > 0) this.#entries.push(entry);
    if (this.#state === 'idle') this.#beginBatch();
  }

  mustWait({ index }: Entry): boolean {
    return this.#state === 'reading' && index >= this.#fromIndex;
  }

  #beginBatch(): void {
    const keys: Uint8Array[] = [];
    this.#fromIndex = this.#entries.peekFront()?.index ?? 0;
    while (keys.length < BATCH_KEYS && this.#entries.length > 0) addEntryKeys(this.#entries.shift() as Entry, keys);
    const reading = keys.length === 0 ? undefined : this.#worker.prefetch(keys);
    this.#state = reading === undefined ? 'idle' : 'reading';
    if (reading === undefined) {
      this.#entries = new Denque();
      return;
    }
    const cancel = this.#clock.after(TIMEOUT_MS, () => {
      this.#state = 'late';
      this.#entries = new Denque();
      this.#onReady();
    });
    void reading.then(() => {
      cancel();
      this.#beginBatch();
      this.#clock.soon(this.#onReady);
    });
  }
}

/** Of a range, only the start is prefetched. */
function addEntryKeys({ data }: Entry, keys: Uint8Array[]): void {
  const { command } = readEntry(data);
  if (command?.kind === 'put' || command?.kind === 'deleteRange') addKey(command.request.key, keys);
  if (command?.kind === 'txn') addTxnKeys(command.request, keys);
}

function addTxnKeys({ compare, success, failure }: TxnRequest, keys: Uint8Array[]): void {
  for (const { key } of compare) addKey(key, keys);
  for (const op of [...success, ...failure]) {
    const single = op.requestPut ?? op.requestDeleteRange ?? op.requestRange;
    if (single !== undefined) addKey(single.key, keys);
    if (op.requestTxn !== undefined) addTxnKeys(op.requestTxn, keys);
  }
}

/** A guarded update names its key three times. */
function addKey(key: Uint8Array, keys: Uint8Array[]): void {
  if (!equalBytes(keys.at(-1) ?? EMPTY, key)) keys.push(key);
}
