/**
 * Creates and fills a data file. While rows arrive in key order, they are bulk-loaded (table-loader.ts). From the first
 * operation that cannot be appended, LMDB does the rest. Nothing is synced here: the caller must sync the file before
 * it is put to use.
 */
import { steppedBy, type Batch, type Operations, type Table } from '../../../mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackend } from '../backend.ts';
import { isLongKey } from '../long-keys.ts';
import { TableLoader } from './table-loader.ts';

export class NewDataFile {
  readonly #path: string;
  /** Undefined once bulk loading has ended. */
  #loader: TableLoader | undefined;
  #backend: LmdbBackend | undefined;

  /** `path` must not exist. */
  constructor(path: string) {
    this.#path = path;
    openLmdbBackend({ path, noSync: true }).close();
    this.#loader = new TableLoader(path);
  }

  /** Same contract as Backend.commit. */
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

  /** Ends bulk loading and returns a backend with all committed rows. close() closes it. */
  backend(): LmdbBackend {
    this.#endLoading();
    return (this.#backend ??= openLmdbBackend({ path: this.#path, noSync: true }));
  }

  close(): void {
    this.#endLoading();
    this.#backend?.close();
  }

  /** Returns false at the first operation that cannot be bulk-loaded. */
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

/** The rest of a batch, starting with the current operation. */
function restOf({ size, inOrder }: Batch, operations: Operations): Batch {
  let isAtFirst = true;
  const next = (): boolean => {
    const isOn = isAtFirst || operations.next();
    isAtFirst = false;
    return isOn;
  };
  return { size, inOrder, operations: () => steppedBy(operations, next) };
}
