/** The Backend port on LMDB: one data file, one named database per table. storage/database stores its blocks in it. */
import { closeSync, openSync } from 'node:fs';
import { assert, must } from '#core/base/assert.ts';
import {
  NoSpaceError,
  type BackendImage,
  type BackendView,
  type Batch,
  type StoredBackend,
  type CopyCheck,
  type FreePages,
} from '#core/mvcc/backend.ts';
import { mapSizeBytes } from './address-space.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import { Committer } from './commit.ts';
import { copyCompact, type CopyCompact } from './compact-copy.ts';
import type { Environment } from './environment.ts';
import { commitFailure } from './failures.ts';
import { FORMAT_VERSION, readCheckedCommit } from './meta-pages.ts';
import { LmdbImage } from './image.ts';
import { sharePages, type PinnedFile, type SharedPages } from './shared-pages.ts';
import { LmdbView } from './view.ts';
import { warmUp } from './warm-up.ts';
import { consumeWriteErrors } from './write-errors.ts';
import { adoptDataFile, openDataFile, rewriteDataFile } from './data-file.ts';
import type { DataFileOptions, Rewriting, RewrittenFile } from './data-file.ts';

export interface LmdbBackendOptions {
  /** The data file. Its directory is created if missing, and also holds the lock file and temporary files. */
  readonly path: string;
  readonly mapSizeBytes?: number;
  /** Commits are reported before they are durable: for tests. */
  readonly noSync?: boolean;
  /** Writes the copy of a defragmentation. Default: on this thread, and regardless of the free space. */
  readonly copy?: CopyCompact;
  /** Limits the warm-up. Default: there is none. */
  readonly availableMemoryBytes?: () => number;
  /** Default: commits have a budget of their own. */
  readonly time?: TimeBudget;
}

/** Creates the file if there is none. Throws an Error that names the path if it is damaged or not a database. */
export function openLmdbBackend(options: LmdbBackendOptions): LmdbBackend {
  const { path, noSync = false, availableMemoryBytes, time, copy } = options;
  return new LmdbBackend(
    { path, mapSizeBytes: options.mapSizeBytes ?? mapSizeBytes(), noSync },
    availableMemoryBytes,
    time,
    copy,
  );
}

/** Version of the table and row formats (docs/internals/formats.md). */
const TABLES_VERSION = 2;

type State = 'ready' | 'committing' | 'defragmenting' | 'failed' | 'closed';

export class LmdbBackend implements StoredBackend {
  /** Includes the architecture, because LMDB stores numbers in the processor's native format. */
  readonly imageForm = `lmdb${FORMAT_VERSION}-tables${TABLES_VERSION}-${process.arch}`;
  readonly #options: DataFileOptions;
  readonly #availableMemoryBytes: () => number;
  readonly #time: TimeBudget;
  readonly #copy: CopyCompact;
  #environment: Environment;
  /** Identifies the current data file. Incremented whenever the file is replaced. */
  #file = 0;
  #committer: Committer;
  #state: State = 'ready';
  #failure: Error | undefined;
  /** Open views. Those opened before a defragmentation keep the former environment alive. */
  readonly #views = new Set<LmdbView>();
  /** Replaced environments that still have open views, each with the file that replaced it. */
  readonly #formers = new Map<Environment, RewrittenFile>();
  /** Aborted once the first file is closed or replaced. A later file has just passed through the page cache. */
  readonly #warming = new AbortController();
  /** True until the warm-up has read the file, or has found it cached. */
  #isCold = false;
  #rewriting: Rewriting | undefined;

  constructor(
    options: DataFileOptions,
    availableMemoryBytes = (): number => 0,
    time = new TimeBudget(),
    copy: CopyCompact = copyCompact,
  ) {
    this.#copy = copy;
    this.#time = time;
    this.#availableMemoryBytes = availableMemoryBytes;
    this.#options = options;
    this.#environment = openDataFile(options);
    this.#committer = new Committer(this.#environment, time);
  }

  get pageBytes(): number {
    return this.#environment.usage.pageBytes;
  }

  /** The view may already include the commit in flight, but never only a part of it. */
  view(): BackendView {
    this.#assertUsable();
    const view = new LmdbView(
      this.#environment,
      (closed) => this.#viewClosed(closed),
      () => this.#isCold,
    );
    this.#views.add(view);
    return view;
  }

  commit(batch: Batch, done: (error: Error | undefined) => void): void {
    this.#assertUsable();
    assert(this.#state === 'ready', `committing while ${this.#state}`);
    this.#state = 'committing';
    const { path } = this.#options;
    const finish = (error: Error | undefined): void => {
      this.#failure = error instanceof NoSpaceError ? undefined : error;
      this.#state = this.#failure === undefined ? 'ready' : 'failed';
      done(error);
    };
    this.#committer.commit(batch, (error) => {
      const failure = error && commitFailure(path, error);
      if (!(failure instanceof NoSpaceError)) return finish(failure);
      const recovered = (cause: Error | undefined): void =>
        finish(cause === undefined ? failure : new Error(`${failure.message}; ${cause.message}`, { cause }));
      consumeWriteErrors(path, () => this.#environment.recover(recovered));
    });
  }

  /** An error leaves the backend as it was, and usable. */
  defragment(done: (error: Error | undefined) => void, check?: CopyCheck): void {
    this.#start('defragmenting');
    const rewriting: Rewriting = { abort: new AbortController(), isInstalled: false, copy: this.#copy, check };
    this.#rewriting = rewriting;
    rewriteDataFile(this.#environment, this.#options, rewriting, (error, rewritten) => {
      this.#rewriting = undefined;
      // If the rewrite was abandoned, a commit may be in flight and the state must stay as it is.
      if (!rewriting.abort.signal.aborted) this.#state = 'ready';
      if (rewritten !== undefined) this.#replaceEnvironment(rewritten);
      done(error);
    });
  }

  abortDefragment(): boolean {
    const rewriting = this.#rewriting;
    if (rewriting === undefined || rewriting.isInstalled) return false;
    if (!rewriting.abort.signal.aborted) this.#state = 'ready';
    rewriting.abort.abort(new Error('the writes during the defragmentation exceeded the write buffer'));
    return true;
  }

  copyBytes(): number {
    return this.#rewriting === undefined ? 0 : this.sizeInUseBytes();
  }

  replaceBy(path: string, done: (error: Error | undefined) => void): void {
    this.#start('defragmenting');
    adoptDataFile(path, this.#options, (error, adopted) => {
      this.#state = 'ready';
      if (adopted !== undefined) this.#replaceEnvironment(adopted);
      done(error);
    });
  }

  warmUp(onEnd: (readBytes: number) => void): void {
    const bytesMax = this.#availableMemoryBytes();
    if (this.sizeInUseBytes() > bytesMax) return onEnd(0);
    const { signal } = this.#warming;
    this.#isCold = true;
    void warmUp({ path: this.#options.path, fd: this.#environment.fd, bytesMax, signal })
      .finally(() => (this.#isCold = false))
      .then(onEnd);
  }

  image(): BackendImage {
    this.#assertUsable();
    assert(this.#state === 'ready', `an image while ${this.#state}`);
    return new LmdbImage(this.#options.path, () => this.view());
  }

  /**
   * Shares the newest commit with a thread that reads the file's pages. Returns undefined if that is not possible now.
   */
  sharePages(): SharedPages | undefined {
    this.#assertUsable();
    // The new file may be renamed into place before this backend switches to it.
    if (this.#state === 'defragmenting') return undefined;
    return sharePages(this.#options.path, this.#file, () => this.view());
  }

  /** Returns a function that estimates the bytes of the pages written to the current file since this call. */
  countWrites(): () => number {
    const environment = this.#environment;
    const { writtenBytes, usage } = environment;
    // The estimate is too low for scattered changes, and the growth misses the free pages that were reused.
    return () => Math.max(environment.writtenBytes - writtenBytes, environment.usage.endBytes - usage.endBytes);
  }

  /** As sharePages(), but without a system call, which might hang. The other thread finds the commit itself. */
  pinFile(): { readonly pinned: PinnedFile; readonly close: () => void } {
    const view = this.view();
    const { fd, usage } = this.#environment;
    return { pinned: { fd, file: this.#file, txn: usage.txn }, close: () => view.close() };
  }

  /** Throws DamagedDataError if the file's meta pages are damaged. Checks nothing while the file is being written. */
  checkMetaPages(): void {
    if (this.#state !== 'ready') return;
    const fd = openSync(this.#options.path, 'r');
    try {
      readCheckedCommit(fd);
    } finally {
      closeSync(fd);
    }
  }

  /** Up to the last page, as in etcd: the space that is reserved after it does not count. */
  sizeBytes(): number {
    return this.#environment.usage.endBytes;
  }

  sizeInUseBytes(): number {
    return this.#environment.usage.usedBytes;
  }

  freePages(): FreePages | undefined {
    const environment = this.#environment;
    const runs = this.#state === 'ready' || this.#state === 'defragmenting' ? environment.freeRuns() : undefined;
    if (runs === undefined) return undefined;
    const { writtenBytes, usage } = environment;
    const takenBytes = (): number =>
      Math.max(environment.writtenBytes - writtenBytes, environment.usage.usedBytes - usage.usedBytes);
    return {
      bytesFor: (valueBytes) =>
        environment === this.#environment ? Math.max(0, runs.bytesFor(valueBytes) - takenBytes()) : 0,
      sharedBytesMax: 0,
    };
  }

  /** In whole pages. */
  dataBytes(): number {
    return this.#environment.usage.dataBytes;
  }

  openViews(): number {
    return this.#views.size;
  }

  close(): void {
    this.#warming.abort();
    assert(this.#rewriting === undefined, 'backend closed while its file is copied');
    assert(this.#views.size === 0, 'backend closed under open views', { views: this.#views.size });
    assert(this.#state === 'ready' || this.#state === 'failed', `backend closed while ${this.#state}`);
    // After a failure the writer may still hold LMDB's lock, and closing would wait for it forever.
    if (this.#state === 'ready') {
      this.#environment.releaseReserve();
      this.#environment.close();
    }
    this.#state = 'closed';
  }

  #start(state: State): void {
    this.#assertUsable();
    assert(this.#state === 'ready' && this.#rewriting === undefined, `${state} while ${this.#state}`);
    this.#state = state;
  }

  #assertUsable(): void {
    assert(this.#state !== 'closed', 'backend used after close');
    if (this.#failure !== undefined) throw new Error('backend unusable after an error', { cause: this.#failure });
  }

  #replaceEnvironment(rewritten: RewrittenFile): void {
    const former = this.#environment;
    this.#environment = rewritten.environment;
    this.#file++;
    this.#committer = new Committer(rewritten.environment, this.#time);
    this.#warming.abort();
    if (former.activeTxns === 0) rewritten.retire(former);
    else this.#formers.set(former, rewritten);
  }

  #viewClosed(view: LmdbView): void {
    this.#views.delete(view);
    const former = view.environment;
    if (former === this.#environment || former.activeTxns > 0) return;
    must(this.#formers.get(former), 'environment of a closed view').retire(former);
    this.#formers.delete(former);
  }
}
