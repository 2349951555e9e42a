/** Turns a batch into one durable transaction, without holding the event loop for long. */
import { assert } from '../../base/assert.ts';
import { EMPTY, compareBytes, copyBytes } from '../../base/bytes.ts';
import type { Batch, Operations, Table } from '../../mvcc/backend.ts';
import type { Environment } from './environment.ts';
import { LongKeyWriter, isLongKey, nextNodeId } from './long-keys.ts';
import { RawCursors } from './native/raw-cursor.ts';
import { WriteInstructions } from './native/write-instructions.ts';

/** A slice ends at whichever comes first: about a third of a millisecond of work. */
const SLICE_ROWS_MAX = 1024;
const SLICE_BYTES_MAX = 256 * 1024;
/**
 * A large request takes about 100 event-loop iterations, with one slice in each. If there is other work, a slice takes
 * about a third of the time that this work took since the previous slice, but at least this fraction of a full slice.
 */
const SLICE_SHARE_MIN = 1 / 16;
/** A shorter gap between two slices means that there was no other work. */
const IDLE_ITERATION_MS = 0.02;
/**
 * Pause between the slices of a batch that no caller awaits. Without it, 100,000 rows would occupy a core for a while.
 */
const REST_MS = 1;

/** Progress of preparing a batch. */
interface Prepared {
  readonly operations: Operations;
  readonly isAwaited: () => boolean;
  /** The current operation has been fetched but not yet prepared. */
  hasPendingOperation: boolean;
}

/**
 * Why a slice ended. `wait`: a long key must wait for the previous batch, whose changes decide where the key is stored.
 */
type SliceEnd = 'over' | 'more' | 'wait';

/** Commits batches to one environment, one at a time. A second batch may be prepared while the first is written. */
export class Committer {
  readonly #environment: Environment;
  /** The instructions of the batch that is being prepared. */
  #instructions = new WriteInstructions();
  /** A second instruction buffer, left from a time when two batches were in flight. */
  #spare: WriteInstructions | undefined;
  /** Set only while a batch with long keys is being prepared. */
  #longKeys: LongKeyWriter | undefined;
  /** `inOrder` of the batch that is being prepared. */
  #inOrder: ReadonlySet<Table> | undefined;
  /** undefined: not looked up yet. */
  #nextNodeId: number | undefined;
  /** No key of table `rev` is higher. undefined: not looked up yet. */
  #lastRevision: Uint8Array | undefined;
  #isWriting = false;
  /** Resumes the batch that is being prepared once the write in flight ends. */
  #whenWritten: (() => void) | undefined;
  /** When the last slice ended. */
  #sliceEndMs = 0;
  /** The error of the previous batch. If set, the batch that is being prepared must not be written either. */
  #earlierError: Error | undefined;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /**
   * Commits the batch atomically. `onTaken` is called when its write begins. Until then the batch must not change, and
   * the next one must not be submitted.
   */
  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken: () => void): void {
    this.#inOrder = batch.inOrder;
    this.#earlierError = undefined;
    if (this.#isWriting) {
      this.#instructions = this.#spare ?? new WriteInstructions();
      this.#spare = undefined;
    }
    const isAwaited = (): boolean => batch.isAwaited?.() ?? true;
    this.#prepareSlices({ operations: batch.operations(), isAwaited, hasPendingOperation: false }, (error) => {
      this.#endLongKeys();
      // The key is a view that would keep its entire backing buffer alive.
      if (this.#lastRevision !== undefined) this.#lastRevision = copyBytes(this.#lastRevision);
      if (error !== undefined) done(error);
      else this.#afterWriting(() => this.#write(done, onTaken));
    });
  }

  #afterWriting(run: () => void): void {
    if (this.#isWriting) this.#whenWritten = run;
    else run();
  }

  #write(done: (error: Error | undefined) => void, onTaken: () => void): void {
    const instructions = this.#instructions;
    if (this.#earlierError !== undefined) {
      instructions.reset();
      done(this.#earlierError);
      return;
    }
    this.#isWriting = true;
    this.#environment.write(instructions.finish(), (error) => {
      instructions.reset();
      if (instructions !== this.#instructions) this.#spare = instructions;
      this.#isWriting = false;
      this.#earlierError = error;
      const next = this.#whenWritten;
      this.#whenWritten = undefined;
      // After a success, start the next write first to keep the disk busy. Errors are reported in batch order.
      if (error === undefined) next?.();
      done(error);
      if (error !== undefined) next?.();
    });
    onTaken();
  }

  #prepareSlices(prepared: Prepared, ready: (error: Error | undefined) => void): void {
    let end: SliceEnd;
    try {
      end = this.#prepareSlice(prepared, this.#sliceShare());
      this.#sliceEndMs = performance.now();
    } catch (error) {
      queueMicrotask(() => ready(error as Error));
      return;
    }
    const resume = (): void => this.#prepareSlices(prepared, ready);
    if (end === 'over') ready(undefined);
    else if (end === 'wait') this.#afterWriting(resume);
    else if (prepared.isAwaited()) setImmediate(resume);
    else setTimeout(resume, REST_MS);
  }

  /** The size of the next slice, as a fraction of a full one. */
  #sliceShare(): number {
    const othersMs = performance.now() - this.#sliceEndMs;
    return othersMs < IDLE_ITERATION_MS ? 1 : Math.min(1, Math.max(SLICE_SHARE_MIN, othersMs));
  }

  #prepareSlice(prepared: Prepared, share: number): SliceEnd {
    const { operations } = prepared;
    const [rowsMax, bytesMax] = [share * SLICE_ROWS_MAX, share * SLICE_BYTES_MAX];
    let bytes = 0;
    for (let rows = 0; rows < rowsMax && bytes < bytesMax; rows++) {
      if (!prepared.hasPendingOperation && !operations.next()) return 'over';
      const { table, key, value } = operations;
      prepared.hasPendingOperation = isLongKey(key) && this.#isWriting;
      if (prepared.hasPendingOperation) return 'wait';
      this.#prepare(table, key, value);
      bytes += key.length + (value?.length ?? 0);
    }
    return 'more';
  }

  #prepare(table: Table, key: Uint8Array, value: Uint8Array | undefined): void {
    assert(key.length > 0, 'empty key', { table });
    const isNext = value !== undefined && this.#isNextRevision(table, key);
    if (isLongKey(key)) {
      const longKeys = this.#openLongKeys();
      if (value === undefined) longKeys.delete(table, key);
      else longKeys.put(table, key, value);
      return;
    }
    const dbi = this.#environment.table(table).dbi;
    if (value === undefined) this.#instructions.delete(dbi, key);
    else this.#instructions.put(dbi, key, value, isNext || this.#inOrder?.has(table));
  }

  /**
   * Whether the key sorts after all existing revisions, so that it can be appended. Without the append flag LMDB leaves
   * half of each page free for later inserts, and the file would be 50% larger.
   */
  #isNextRevision(table: Table, key: Uint8Array): boolean {
    if (table !== 'rev') return false;
    this.#lastRevision ??= lastKey(this.#environment, table);
    if (compareBytes(key, this.#lastRevision) <= 0) return false;
    this.#lastRevision = key;
    return true;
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

/** Returns the last key of a table that has no long keys, or an empty key if the table is empty. */
function lastKey(environment: Environment, table: Table): Uint8Array {
  const txn = environment.beginTxn();
  const cursors = new RawCursors(environment, txn);
  try {
    const cursor = cursors.create(table);
    return cursor.seekBefore(EMPTY) ? cursor.takeKey() : EMPTY;
  } finally {
    cursors.close();
    environment.endTxn(txn);
  }
}
