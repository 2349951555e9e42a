/**
 * A data file that is made and filled. As long as rows come in the order of their tables they are laid out in pages (table-loader.ts); from the
 * first one on that has to find its place, LMDB does the rest. Nothing is synced: the file is, as a whole, before it counts.
 */
import { steppedBy, type Batch, type Operations, type Table } from '../../../mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackend } from '../backend.ts';
import { isLongKey } from '../long-keys.ts';
import { TableLoader } from './table-loader.ts';

export class NewDataFile {
  readonly #path: string;
  /** Until LMDB does the rest. */
  #loader: TableLoader | undefined;
  #backend: LmdbBackend | undefined;

  /** There is nothing at `path` yet. */
  constructor(path: string) {
    this.#path = path;
    openLmdbBackend({ path, noSync: true }).close();
    this.#loader = new TableLoader(path);
  }

  /** As a backend's. */
  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken: () => void): void {
    if (this.#loader === undefined) return this.backend().commit(batch, done, onTaken);
    const operations = batch.operations();
    try {
      if (!this.#load(batch, operations)) {
        return this.backend().commit(restOf(batch, operations), done, onTaken);
      }
    } catch (error) {
      this.#loader?.giveUp();
      this.#loader = undefined;
      setImmediate(() => done(error as Error));
      return;
    }
    setImmediate(() => {
      onTaken();
      done(undefined);
    });
  }

  /** All that was committed. It is closed with this file. */
  backend(): LmdbBackend {
    this.#endLoading();
    return (this.#backend ??= openLmdbBackend({ path: this.#path, noSync: true }));
  }

  close(): void {
    this.#endLoading();
    this.#backend?.close();
  }

  /** False at the first operation that is LMDB's. */
  #load({ inOrder }: Batch, operations: Operations): boolean {
    const loader = this.#loader as TableLoader;
    let last: Table | undefined;
    while (operations.next()) {
      const { table, key, value } = operations;
      // Most rows are of the table of the row before.
      if (value === undefined || isLongKey(key) || (table !== last && inOrder?.has(table) !== true)) return false;
      last = table;
      loader.put(table, key, value);
    }
    return true;
  }

  #endLoading(): void {
    const loader = this.#loader;
    this.#loader = undefined;
    loader?.close();
  }
}

/** A batch from the operation on that was reached. */
function restOf({ size, inOrder }: Batch, operations: Operations): Batch {
  let isAtFirst = true;
  const next = (): boolean => {
    const isOn = isAtFirst || operations.next();
    isAtFirst = false;
    return isOn;
  };
  return { size, inOrder, operations: () => steppedBy(operations, next) };
}
