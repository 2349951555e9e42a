/** Turns a batch into one durable transaction, without holding the event loop for long. */
import { assert } from '#core/base/assert.ts';
import type { Batch, Operations, Table } from '#core/mvcc/backend.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';
import type { Environment } from './environment.ts';
import { LongKeyWriter, nextNodeId } from './long-key-writer.ts';
import { isLongKey } from './long-keys.ts';
import { WriteInstructions } from './native/write-instructions.ts';

/**
 * Pause between the slices of a batch that no caller awaits. Without it, 100,000 rows would occupy a core for a while.
 */
const REST_MS = 1;

/** Commits batches to one environment, one at a time. */
export class Committer {
  readonly #environment: Environment;
  readonly #time: TimeBudget;
  readonly #instructions = new WriteInstructions();
  /** Set only while a batch with long keys is being prepared. */
  #longKeys: LongKeyWriter | undefined;
  /** undefined: not looked up yet. */
  #nextNodeId: number | undefined;

  constructor(environment: Environment, time: TimeBudget) {
    this.#time = time;
    this.#environment = environment;
  }

  /** Commits the batch atomically. The batch must not change until `done`. */
  commit(batch: Batch, done: (error: Error | undefined) => void): void {
    const ended = (error: Error | undefined): void => {
      this.#instructions.reset();
      done(error);
    };
    this.#prepareSlices(batch, batch.operations(), (error) => {
      this.#endLongKeys();
      if (error === undefined) this.#environment.write(this.#instructions, ended);
      else ended(error);
    });
  }

  #prepareSlices(
    batch: Batch,
    operations: Operations,
    ready: (error: Error | undefined) => void,
    hasWaited = false,
  ): void {
    const isAwaited = batch.isAwaited?.() ?? true;
    let isOver: boolean;
    try {
      isOver = this.#prepareSlice(operations, hasWaited);
    } catch (error) {
      queueMicrotask(() => ready(error as Error));
      return;
    }
    const resume = (): void => this.#prepareSlices(batch, operations, ready, isAwaited);
    if (isOver) ready(undefined);
    else if (isAwaited) setImmediate(resume);
    else setTimeout(resume, REST_MS);
  }

  /** Returns true once all operations are prepared. Slices are timed, because a batch may compute them as they are read. */
  #prepareSlice(operations: Operations, hasWaited: boolean): boolean {
    const startMs = performance.now();
    const endMs = startMs + this.#time.sliceMs('commit', startMs, hasWaited);
    let nowMs = startMs;
    while (nowMs < endMs && operations.next()) {
      this.#prepare(operations.table, operations.key, operations.value);
      nowMs = performance.now();
    }
    this.#time.spent(startMs, nowMs);
    return nowMs < endMs;
  }

  #prepare(table: Table, key: Uint8Array, value: Uint8Array | undefined): void {
    assert(key.length > 0, 'empty key', { table });
    if (isLongKey(key)) {
      const longKeys = this.#openLongKeys();
      if (value === undefined) longKeys.delete(table, key);
      else longKeys.put(table, key, value);
      return;
    }
    const dbi = this.#environment.table(table).dbi;
    if (value === undefined) this.#instructions.delete(dbi, key);
    else this.#instructions.put(dbi, key, value);
  }

  #openLongKeys(): LongKeyWriter {
    if (this.#longKeys === undefined) {
      this.#nextNodeId ??= nextNodeId(this.#environment);
      this.#longKeys = new LongKeyWriter(this.#environment, this.#instructions, this.#nextNodeId);
    }
    return this.#longKeys;
  }

  #endLongKeys(): void {
    if (this.#longKeys === undefined) return;
    this.#nextNodeId = this.#longKeys.nextNodeId;
    this.#longKeys.close();
    this.#longKeys = undefined;
  }
}
