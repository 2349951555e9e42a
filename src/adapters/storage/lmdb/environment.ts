/** One open LMDB data file: its tables, its read transactions, its writer. */
import { closeSync } from 'node:fs';
import { assert } from '#core/base/assert.ts';
import { trackNativeWork } from '#core/base/native-work.ts';
import { ALL_TABLES, isDataTable } from '#core/mvcc/backend.ts';
import type { Table } from '#core/mvcc/backend.ts';
import { fittingMapBytes } from './address-space.ts';
import { openFailure } from './failures.ts';
import { FileReserve, estimatedBytes, type FileUsage } from './file-reserve.ts';
import { FreeRuns } from './free-runs.ts';
import { readNewestCommit } from './meta-pages.ts';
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
import { WriteInstructions } from './native/write-instructions.ts';
import { FILE_MODE, READERS_MAX, checkOpen, openReadWrite, withPath } from './open-check.ts';
import { freeRuns } from './page-audit.ts';
import { LONG_KEYS, META_PAGES } from './page-format.ts';

export type StoredTable = Table | typeof LONG_KEYS;
const STORED_TABLES: readonly StoredTable[] = [...ALL_TABLES, LONG_KEYS];

/** Ended read transactions kept for reuse: a tenth of the cost of a new one. */
const IDLE_TXNS_MAX = 16;
/** For a new file. LMDB's default is the kernel's page size, and pages of 64 kB multiply the disk traffic. */
const NEW_PAGE_BYTES = 4096;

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

export interface EnvironmentUsage extends FileUsage {
  /** The pages that may hold rows of the data tables. */
  readonly dataBytes: number;
}

export class Environment {
  /** An estimate of the pages that the commits since the opening have written. */
  writtenBytes = 0;
  readonly #env: NativeEnv;
  /** For the reserve and the storage thread. It stays open as long as a read transaction is. */
  readonly fd: number;
  readonly #reserve: FileReserve;
  readonly #tables = new Map<StoredTable, NativeDbi>();
  /** These transactions are reset, so they pin no pages. */
  readonly #idleTxns: NativeTxn[] = [];
  /** Each with the ID of the commit that it reads, or of the one before. */
  readonly #activeTxns = new Map<NativeTxn, number>();
  #usage: EnvironmentUsage;
  /** Valid until the next commit, or until the oldest reader ends. */
  #listed: { readonly runs: FreeRuns; readonly oldestReadTxn: number } | undefined;

  /** Throws the system's error, with the path, if a file cannot be opened or read. */
  constructor(options: EnvironmentOptions) {
    const { path } = options;
    this.fd = openReadWrite(path);
    try {
      checkOpen(path);
      this.#reserve = new FileReserve(this.fd);
      this.#env = new native.Env();
      this.#open(options);
    } catch (error) {
      closeSync(this.fd);
      const isSystemError = error instanceof Error && 'syscall' in error;
      throw isSystemError ? withPath(error, path) : openFailure(path, describeNativeError(error));
    }
    this.#usage = this.#readUsage();
    this.#reserve.advance(this.#usage);
  }

  table(table: StoredTable): NativeDbi {
    return this.#tables.get(table) as NativeDbi;
  }

  /** As of the last commit that has ended. Does not ask the file system, which may hang. */
  get usage(): EnvironmentUsage {
    return this.#usage;
  }

  get activeTxns(): number {
    return this.#activeTxns.size;
  }

  /** Sees the newest commit until endTxn. */
  beginTxn(): NativeTxn {
    const idle = this.#idleTxns.pop();
    idle?.renew();
    const txn = idle ?? new native.Txn(this.#env, TXN_READ_ONLY);
    this.#activeTxns.set(txn, this.#usage.txn);
    return txn;
  }

  /** The transaction's cursors must be closed first. */
  endTxn(txn: NativeTxn): void {
    this.#activeTxns.delete(txn);
    if (this.#idleTxns.length < IDLE_TXNS_MAX) {
      native.resetTxn(txn.address);
      this.#idleTxns.push(txn);
    } else {
      txn.abort();
    }
  }

  /** The pages that the next commit can reuse. No write may be in flight. */
  freeRuns(): FreeRuns | undefined {
    const oldestReadTxn = this.#oldestReadTxn;
    if (this.#listed?.oldestReadTxn === oldestReadTxn) return this.#listed.runs;
    try {
      const runs = new FreeRuns(freeRuns(this.fd, readNewestCommit(this.fd), oldestReadTxn), this.#usage.pageBytes);
      this.#listed = { runs, oldestReadTxn };
      return runs;
    } catch {
      // Reporting a damaged or unreadable file is left to the scrub.
      return undefined;
    }
  }

  /** Commits the instructions. Only one write may be in flight. */
  write(instructions: WriteInstructions, done: (error: Error | undefined) => void): void {
    const { rowBytes, largeValues } = instructions;
    const commit = { rowBytes, largeValues, oldestReadTxn: this.#oldestReadTxn };
    this.writtenBytes += estimatedBytes(commit, this.#usage.pageBytes);
    this.#reserve.prepare(this.#usage, commit).then(() => this.#run(instructions, done), done);
  }

  /**
   * Truncates the pages that a failed commit has appended. Fails if LMDB refuses an empty transaction, as it does for
   * good after a failed write of a meta page. That page may refer to the appended ones.
   */
  recover(done: (error: Error | undefined) => void): void {
    this.#run(new WriteInstructions(), (error) => {
      if (error === undefined) this.#reserve.dropExcess(() => done(undefined));
      else done(error);
    });
  }

  /** Truncates the zeros after the last page (file-reserve.ts). No write may be in flight. */
  releaseReserve(): void {
    this.#reserve.release();
  }

  close(): void {
    assert(this.activeTxns === 0, 'database file closed under open views', { activeTxns: this.activeTxns });
    for (const txn of this.#idleTxns) txn.abort();
    this.#idleTxns.length = 0;
    this.#env.close();
    closeSync(this.fd);
  }

  #run(instructions: WriteInstructions, done: (error: Error | undefined) => void): void {
    const ended = (status: number): void => {
      // This reference also keeps the instructions alive: the writer thread has only their address.
      instructions.reset();
      if (status === 0) this.#committed();
      done(status === 0 ? undefined : nativeError(status));
    };
    this.#env.startWriting(instructions.finish(), trackNativeWork(ended));
  }

  get #oldestReadTxn(): number {
    return Math.min(this.#usage.txn, ...this.#activeTxns.values());
  }

  #committed(): void {
    this.#listed = undefined;
    this.#usage = this.#readUsage();
    this.#reserve.advance(this.#usage);
  }

  /** Takes about 30 µs. */
  #readUsage(): EnvironmentUsage {
    // The add-on reads statistics through the most recently created transaction, which must not be a pooled one.
    const txn = new native.Txn(this.#env, TXN_READ_ONLY);
    try {
      const root = this.#env.stat();
      let pages = META_PAGES + pagesOf(root) + pagesOf(this.#env.freeStat());
      let dataPages = 0;
      for (const [name, table] of this.#tables) {
        const tablePages = pagesOf(table.stat());
        pages += tablePages;
        if (name === LONG_KEYS || isDataTable(name)) dataPages += tablePages;
      }
      const pageBytes = root.pageSize;
      const { lastTxnId, lastPageNumber } = this.#env.info();
      return {
        txn: lastTxnId,
        pageBytes,
        endBytes: (lastPageNumber + 1) * pageBytes,
        usedBytes: pages * pageBytes,
        dataBytes: dataPages * pageBytes,
      };
    } finally {
      txn.abort();
    }
  }

  #open(options: EnvironmentOptions): void {
    const native = {
      path: options.path,
      keyBytes: Buffer.from(keyBuffer.buffer),
      maxDbs: STORED_TABLES.length,
      maxReaders: READERS_MAX,
      mapSize: fittingMapBytes(options.path, options.mapSizeBytes),
      permissionsMode: FILE_MODE,
      pageSize: NEW_PAGE_BYTES,
    };
    const flags = ENV_NO_SUBDIR | (options.noSync ? ENV_NO_SYNC : 0);
    this.#env.open(native, flags, 0);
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
