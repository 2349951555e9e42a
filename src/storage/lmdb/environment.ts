/** One open LMDB data file: its tables, its read transactions, its writer. */
import { assert } from '../../base/assert.ts';
import { ALL_TABLES } from '../../mvcc/backend.ts';
import type { Table } from '../../mvcc/backend.ts';
import { fittingMapBytes } from './address-space.ts';
import {
  DBI_CREATE,
  ENV_NO_SUBDIR,
  ENV_NO_SYNC,
  KEY_TYPE_BINARY,
  TXN_READ_ONLY,
  TXN_SYNCHRONOUS_COMMIT,
  describeNativeError,
  keyBuffer,
  native,
  nativeError,
} from './native/native.ts';
import type { NativeDbi, NativeEnv, NativeStat, NativeTxn } from './native/native.ts';
import { META_PAGES } from './page-format.ts';

/** Where the parts of keys that are too long for LMDB live; see long-keys.ts. */
export const LONG_KEYS = 'longKeys';
export type StoredTable = Table | typeof LONG_KEYS;
const STORED_TABLES: readonly StoredTable[] = [...ALL_TABLES, LONG_KEYS];

const FILE_MODE = 0o600;
/** Read transactions open at once, in all threads of the process. */
const READERS_MAX = 1024;
/** Ended read transactions kept for reuse: a tenth of the cost of a new one. */
const IDLE_TXNS_MAX = 16;

export interface EnvironmentOptions {
  /** The data file; the lock file is `<path>-lock`. */
  readonly path: string;
  /**
   * Address space reserved for the file. LMDB grows the map when needed, but keeps every earlier mapping until the file
   * is closed.
   */
  readonly mapSizeBytes: number;
  /** Commits are not synced: for tests and for files that are synced as a whole afterwards. */
  readonly noSync: boolean;
}

export class Environment {
  readonly #env: NativeEnv;
  readonly #tables = new Map<StoredTable, NativeDbi>();
  /** These transactions are reset, so they pin no pages. */
  readonly #idleTxns: NativeTxn[] = [];
  #activeTxns = 0;

  constructor(options: EnvironmentOptions) {
    this.#env = new native.Env();
    try {
      this.#open(options);
    } catch (error) {
      const reason = describeNativeError(error);
      throw new Error(`cannot open the database file ${options.path}: ${reason.message}`, { cause: error });
    }
  }

  table(table: StoredTable): NativeDbi {
    return this.#tables.get(table) as NativeDbi;
  }

  get pageBytes(): number {
    return this.#withStatistics(() => this.#env.stat().pageSize);
  }

  get activeTxns(): number {
    return this.#activeTxns;
  }

  /** Sees the newest commit until endTxn. */
  beginTxn(): NativeTxn {
    const idle = this.#idleTxns.pop();
    idle?.renew();
    const txn = idle ?? new native.Txn(this.#env, TXN_READ_ONLY);
    this.#activeTxns++;
    return txn;
  }

  /** The transaction's cursors must be closed first. */
  endTxn(txn: NativeTxn): void {
    this.#activeTxns--;
    if (this.#idleTxns.length < IDLE_TXNS_MAX) {
      native.resetTxn(txn.address);
      this.#idleTxns.push(txn);
    } else {
      txn.abort();
    }
  }

  /** `instructions` is the result of WriteInstructions.finish. Only one write may be in flight. */
  write(instructions: number, done: (error: Error | undefined) => void): void {
    this.#env.startWriting(instructions, (status) => done(status === 0 ? undefined : nativeError(status)));
  }

  /** Writes a copy without free pages to `path`, which must not exist, off this thread; unsynced. */
  copyCompact(path: string, done: (error: Error | undefined) => void): void {
    this.#env.copy(path, true, (error) => done(error === undefined ? undefined : describeNativeError(error)));
  }

  /** Where the pages of the newest commit end in the file. Does not ask the file system. */
  endBytes(): number {
    return this.#withStatistics(() => (this.#env.info().lastPageNumber + 1) * this.#env.stat().pageSize);
  }

  /** The size of all pages that the newest commit can reach. Finding it takes about 30 µs. */
  bytesInUse(): number {
    return this.#withStatistics(() => {
      const root = this.#env.stat();
      let pages = META_PAGES + pagesOf(root) + pagesOf(this.#env.freeStat());
      for (const table of this.#tables.values()) pages += pagesOf(table.stat());
      return pages * root.pageSize;
    });
  }

  /**
   * Makes the free-page table non-empty. Called once for a new or newly copied file.
   *
   * If the table is empty and a commit frees a few hundred pages, the package's LMDB reads an empty page and crashes. A
   * non-empty table stays so, because each commit adds a row that only a later commit can remove.
   */
  primeFreePages(): void {
    let table: NativeDbi | undefined;
    this.#change(() => {
      table = new native.Dbi(this.#env, DBI_CREATE, 'temporary', KEY_TYPE_BINARY);
    });
    this.#change(() => table?.drop());
  }

  close(): void {
    assert(this.#activeTxns === 0, 'database file closed under open views', { activeTxns: this.#activeTxns });
    for (const txn of this.#idleTxns) txn.abort();
    this.#idleTxns.length = 0;
    this.#env.close();
  }

  /** The add-on reads statistics through the most recently created transaction, which must not be a pooled one. */
  #withStatistics(read: () => number): number {
    const txn = new native.Txn(this.#env, TXN_READ_ONLY);
    try {
      return read();
    } finally {
      txn.abort();
    }
  }

  #open(options: EnvironmentOptions): void {
    const native = {
      path: options.path,
      keyBytes: Buffer.from(keyBuffer.buffer),
      maxDbs: STORED_TABLES.length + 1,
      maxReaders: READERS_MAX,
      mapSize: fittingMapBytes(options.path, options.mapSizeBytes),
      permissionsMode: FILE_MODE,
    };
    this.#env.open(native, ENV_NO_SUBDIR | (options.noSync ? ENV_NO_SYNC : 0), 0);
    try {
      this.#openTables();
    } catch (error) {
      this.#env.close();
      throw error;
    }
  }

  #openTables(): void {
    this.#change(() => {
      for (const table of STORED_TABLES) {
        this.#tables.set(table, new native.Dbi(this.#env, DBI_CREATE, table, KEY_TYPE_BINARY));
      }
    });
  }

  /** Runs `change` in a write transaction on this thread, and waits for the disk. */
  #change(change: () => void): void {
    this.#env.beginTxn(TXN_SYNCHRONOUS_COMMIT);
    try {
      change();
    } catch (error) {
      this.#env.abortTxn();
      throw error;
    }
    this.#env.commitTxn();
  }
}

function pagesOf(stat: NativeStat): number {
  return stat.treeBranchPageCount + stat.treeLeafPageCount + stat.overflowPages;
}
