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
 * A large request takes a hundred turns of the loop, with a slice in each. Where others have work, a slice takes about a third of the time
 * that they took since the last one, though never less than this part of a whole one.
 */
const SLICE_SHARE_MIN = 1 / 16;
/** Less than that, and nobody had work. */
const IDLE_TURN_MS = 0.02;
/** Between two slices of a batch that nobody waits for: a hundred thousand rows would take a whole processor for a while. */
const REST_MS = 1;

/** How far a batch is made ready. */
interface Prepared {
  readonly operations: Operations;
  readonly isAwaited: () => boolean;
  /** The current operation is still to be made ready. */
  isAtOne: boolean;
}

/** Why a slice ended: a long key waits for the batch before, because what that changes decides where the key goes. */
type SliceEnd = 'over' | 'more' | 'wait';

/** Commits batches to one environment, one at a time; a second one may be made ready while the first is written. */
export class Committer {
  readonly #environment: Environment;
  /** The instructions of the batch that is being made ready. */
  #instructions = new WriteInstructions();
  /** The other ones, where two batches were under way. */
  #spare: WriteInstructions | undefined;
  /** Only while a batch with long keys is made ready. */
  #longKeys: LongKeyWriter | undefined;
  /** `inOrder` of the batch that is being made ready. */
  #inOrder: ReadonlySet<Table> | undefined;
  /** undefined: not looked up yet. */
  #nextNodeId: number | undefined;
  /** No key of table `rev` is higher. undefined: not looked up yet. */
  #lastRevision: Uint8Array | undefined;
  #isWriting = false;
  /** The batch that is made ready waits for the one that is written. */
  #whenWritten: (() => void) | undefined;
  /** When the last slice ended. */
  #sliceEndMs = 0;
  /** The batch before the one that is made ready was not written: neither is this one. */
  #earlierError: Error | undefined;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /**
   * The batch must not change until `onTaken`, which is when its writing begins; the next one may come from then on. Nothing of it is
   * visible before all of it is.
   */
  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken: () => void): void {
    this.#inOrder = batch.inOrder;
    this.#earlierError = undefined;
    if (this.#isWriting) {
      this.#instructions = this.#spare ?? new WriteInstructions();
      this.#spare = undefined;
    }
    const isAwaited = (): boolean => batch.isAwaited?.() ?? true;
    this.#prepareSlices({ operations: batch.operations(), isAwaited, isAtOne: false }, (error) => {
      this.#endLongKeys();
      // It would keep what it was cut from.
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
      // The disk goes on at once; but an error is told in the order of the batches.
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
    const goOn = (): void => this.#prepareSlices(prepared, ready);
    if (end === 'over') ready(undefined);
    else if (end === 'wait') this.#afterWriting(goOn);
    else if (prepared.isAwaited()) setImmediate(goOn);
    else setTimeout(goOn, REST_MS);
  }

  /** Of a whole slice. */
  #sliceShare(): number {
    const othersMs = performance.now() - this.#sliceEndMs;
    return othersMs < IDLE_TURN_MS ? 1 : Math.min(1, Math.max(SLICE_SHARE_MIN, othersMs));
  }

  #prepareSlice(prepared: Prepared, share: number): SliceEnd {
    const { operations } = prepared;
    const [rowsMax, bytesMax] = [share * SLICE_ROWS_MAX, share * SLICE_BYTES_MAX];
    let bytes = 0;
    for (let rows = 0; rows < rowsMax && bytes < bytesMax; rows++) {
      if (!prepared.isAtOne && !operations.next()) return 'over';
      const { table, key, value } = operations;
      prepared.isAtOne = isLongKey(key) && this.#isWriting;
      if (prepared.isAtOne) return 'wait';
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
   * New revisions come behind all others. LMDB has to be told: it would leave half of each page free for what may come in between, and the
   * file would be half as large again.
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

/** Of a table without long keys; empty where it has no rows. */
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
