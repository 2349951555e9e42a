/** The Backend port on LMDB: one data file, one named database per table. */
import { assert, must } from '../../base/assert.ts';
import {
  NoSpaceError,
  type BackendImage,
  type BackendView,
  type Batch,
  type StoredBackend,
} from '../../mvcc/backend.ts';
import { mapSizeBytes } from './address-space.ts';
import { Committer } from './commit.ts';
import type { Environment } from './environment.ts';
import { FORMAT_VERSION } from './file-header.ts';
import { LmdbImage } from './image.ts';
import { sharePages, type SharedPages } from './shared-pages.ts';
import { LmdbView } from './view.ts';
import { WarmUp } from './warm-up.ts';
import { hearWriteErrors } from './write-errors.ts';
import { WriteInstructions } from './native/write-instructions.ts';
import { adoptDataFile, cutDataFile, fileBytes, openDataFile, rewriteDataFile } from './data-file.ts';
import type { DataFileOptions, Rewriting, RewrittenFile } from './data-file.ts';

export interface LmdbBackendOptions {
  /** The data file. Its directory is created if need be; the lock file and temporary files stand next to it. */
  readonly path: string;
  readonly mapSizeBytes?: number;
  /** Commits are reported before they are durable: for tests. */
  readonly noSync?: boolean;
}

/** Creates the file if there is none. Throws an Error that names the path if it is damaged or not a database. */
export function openLmdbBackend(options: LmdbBackendOptions): LmdbBackend {
  return new LmdbBackend({
    path: options.path,
    mapSizeBytes: options.mapSizeBytes ?? mapSizeBytes(),
    noSync: options.noSync ?? false,
  });
}

/** Of the tables and their rows (docs/formats.md). */
const TABLES_VERSION = 1;

/** One that is written, and one that is made ready meanwhile. */
const COMMITS_MAX = 2;

type State = 'ready' | 'committing' | 'defragmenting' | 'failed' | 'closed';

export class LmdbBackend implements StoredBackend {
  /** LMDB writes numbers as the processor has them. */
  readonly imageForm = `lmdb${FORMAT_VERSION}-tables${TABLES_VERSION}-${process.arch}`;
  readonly #options: DataFileOptions;
  #environment: Environment;
  /** How many files came before that of #environment. */
  #file = 0;
  #committer: Committer;
  #state: State = 'ready';
  #failure: Error | undefined;
  /** Those under way. */
  #commits = 0;
  /** The batch that came last was taken, and who committed it was told so. */
  #mayFollow = false;
  /** Those from before a defragmentation hold the former environment. */
  readonly #views = new Set<LmdbView>();
  /** Replaced by a defragmentation, but with open views; and the file that replaced each. */
  readonly #formers = new Map<Environment, RewrittenFile>();
  /** Reads the file that the last defragmentation made into memory. */
  #warmUp: WarmUp | undefined;
  /** undefined: to be read again. */
  #sizeBytes: number | undefined;
  #sizeInUseBytes: number | undefined;
  /** The length of the file when it was opened, or after the last failed commit. undefined: to be read again. */
  #fileBytes: number | undefined;
  #rewriting: Rewriting | undefined;

  constructor(options: DataFileOptions) {
    this.#options = options;
    this.#environment = openDataFile(options);
    this.#committer = new Committer(this.#environment);
    this.#fileBytes = fileBytes(options.path);
  }

  /** May see the commit in flight already; then all of it. */
  view(): BackendView {
    this.#assertUsable();
    const view = new LmdbView(this.#environment, (closed) => this.#viewClosed(closed));
    this.#views.add(view);
    return view;
  }

  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken?: () => void): void {
    this.#assertUsable();
    const isNext = this.#state === 'committing' && this.#commits < COMMITS_MAX && this.#mayFollow;
    assert(isNext || this.#state === 'ready', `committing while ${this.#state}`);
    this.#state = 'committing';
    this.#commits++;
    this.#mayFollow = false;
    const ended = (error: Error | undefined): void => {
      this.#forgetSizes(error === undefined);
      const failure = error && commitFailure(this.#options.path, error);
      const goOn = (): void => {
        if (--this.#commits === 0) this.#state = 'ready';
        done(failure);
      };
      if (failure === undefined) {
        goOn();
      } else if (failure instanceof NoSpaceError) {
        hearWriteErrors(this.#options.path, () => this.#giveBack(goOn));
      } else {
        this.#state = 'failed';
        this.#failure = failure;
        done(failure);
      }
    };
    this.#committer.commit(batch, ended, () => {
      if (onTaken === undefined) return;
      this.#mayFollow = true;
      onTaken();
    });
  }

  /**
   * A commit that found no room has taken what there was: pages behind the end of the database, which nothing refers to. The log needs
   * that room, or nobody could delete anything. Only where LMDB still takes an empty transaction it is sure that no such page counts.
   */
  #giveBack(done: () => void): void {
    if (this.#commits > 1) return done();
    this.#environment.write(new WriteInstructions().finish(), (error) => {
      if (error !== undefined) return done();
      cutDataFile(this.#options.path, () => {
        this.#forgetSizes();
        done();
      });
    });
  }

  /** An error leaves the backend as it was, and usable. */
  defragment(done: (error: Error | undefined) => void): void {
    this.#start('defragmenting');
    const rewriting: Rewriting = { isGivenUp: false, isInstalled: false };
    this.#rewriting = rewriting;
    rewriteDataFile(this.#environment, this.#options, rewriting, (error, rewritten) => {
      this.#rewriting = undefined;
      // Otherwise a commit may be under way.
      if (!rewriting.isGivenUp) this.#state = 'ready';
      if (rewritten !== undefined) this.#replaceEnvironment(rewritten);
      done(error);
    });
  }

  giveUpDefragment(): boolean {
    const rewriting = this.#rewriting;
    if (rewriting === undefined || rewriting.isInstalled) return false;
    if (!rewriting.isGivenUp) this.#state = 'ready';
    rewriting.isGivenUp = true;
    return true;
  }

  replaceBy(path: string, done: (error: Error | undefined) => void): void {
    this.#start('defragmenting');
    adoptDataFile(path, this.#options, (error, adopted) => {
      this.#state = 'ready';
      if (adopted !== undefined) this.#replaceEnvironment(adopted);
      done(error);
    });
  }

  image(): BackendImage {
    this.#assertUsable();
    assert(this.#state === 'ready', `an image while ${this.#state}`);
    return new LmdbImage(this.#options.path, () => this.view());
  }

  /** The newest commit for a thread that reads the file's pages. undefined: not now. */
  sharePages(): SharedPages | undefined {
    this.#assertUsable();
    // The file may have its name before this backend goes over to it.
    if (this.#state === 'defragmenting') return undefined;
    return sharePages(this.#options.path, this.#file, () => this.view());
  }

  /** A commit only extends the file to its last page, so the common case needs no stat, which blocks on a hung network volume. */
  sizeBytes(): number {
    this.#fileBytes ??= fileBytes(this.#options.path);
    if (this.#state === 'failed' || this.#state === 'closed') return this.#sizeBytes ?? this.#fileBytes;
    return (this.#sizeBytes ??= Math.max(this.#fileBytes, this.#environment.endBytes()));
  }

  /** Costs some 30 µs once per commit. */
  sizeInUseBytes(): number {
    this.#assertUsable();
    return (this.#sizeInUseBytes ??= this.#environment.bytesInUse());
  }

  openViews(): number {
    return this.#views.size;
  }

  close(): void {
    this.#warmUp?.stop();
    assert(this.#rewriting === undefined, 'backend closed while its file is copied');
    assert(this.#views.size === 0, 'backend closed under open views', { views: this.#views.size });
    assert(this.#state === 'ready' || this.#state === 'failed', `backend closed while ${this.#state}`);
    // After a failure the writer may still hold LMDB's lock, and closing would wait for it for ever.
    if (this.#state === 'ready') this.#environment.close();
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
    this.#committer = new Committer(rewritten.environment);
    this.#forgetSizes();
    this.#warmUp?.stop();
    // What is cached of the former file goes when that is freed; beyond half of what there is, others would have to make room.
    this.#warmUp = new WarmUp(this.#options.path, process.availableMemory() / 2);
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

  #forgetSizes(hasOnlyGrown = false): void {
    if (!hasOnlyGrown) this.#fileBytes = undefined;
    this.#sizeBytes = undefined;
    this.#sizeInUseBytes = undefined;
  }
}

/**
 * What says that a disk has no room. EIO among them: LMDB makes it of a short write, and the system reports so that a volume found
 * no blocks when it was synced. LMDB has undone the commit then. Where it could not, since the pages were written and the one that
 * makes them count was not, it says MDB_PANIC from then on.
 */
const NO_ROOM: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EIO']);

function commitFailure(path: string, error: Error): Error {
  const message = `commit to ${path} failed: ${error.message}`;
  const isNoSpace = 'code' in error && NO_ROOM.has(error.code);
  return isNoSpace ? new NoSpaceError(message, { cause: error }) : new Error(message, { cause: error });
}
