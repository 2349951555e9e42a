/** A machine's database: a MemoryBackend with disk latency, which can lose unsynced commits in a crash. */
import type { Random } from '#core/base/random.ts';
import type { BackendImage, BackendView, Batch, StoredBackend } from '#core/mvcc/backend.ts';
import { MemoryBackend } from '../../support/memory-backend.ts';
import { isImage } from '../../support/memory-image.ts';
import { readFileBytes } from '#adapters/storage/atomic-files.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Machine } from './machine.ts';
import type { Marks } from './marks.ts';
import type { Scheduler } from './scheduler.ts';

/** So small that a run splits and merges blocks, and crashes during checkpoints. */
export const DATABASE_PAGE_BYTES = 512;
export const JOURNAL_GENERATION_BYTES = 4000;

export interface DatabaseTiming {
  commitMs: number;
  /** No commit completes before this time. */
  stuckUntilMs: number;
}

export interface DatabaseDeps {
  readonly scheduler: Scheduler;
  readonly machine: Machine;
  readonly random: Random;
  readonly marks: Marks;
  readonly commitMs: number;
  readonly visibleAtOnce: boolean;
  /** Members with a different image form receive snapshots in etcd's format. */
  readonly imageForm: string;
}

/** One of the databases that have existed on the machine. */
interface Stored {
  /** The content that the current or last process uses. */
  content: MemoryBackend;
  /** The state to which a power loss may revert, because the last commit may be only in the page cache. */
  older: MemoryBackend | undefined;
  /** Completes the commit or defragmentation in progress. */
  pending: (() => void) | undefined;
}

export class SimDatabase {
  readonly timing: DatabaseTiming;
  /** The next commit or defragmentation fails. */
  failsNext = false;
  readonly #scheduler: Scheduler;
  readonly #machine: Machine;
  readonly #random: Random;
  readonly #marks: Marks;
  readonly #visible: 'whenDone' | 'atOnce';
  readonly #imageForm: string;
  /**
   * Keyed by the number that each database's file contains. A database thus follows its file through removals, renames
   * and crashes.
   */
  readonly #stored = new Map<number, Stored>();
  #era = 0;

  constructor(deps: DatabaseDeps) {
    const { scheduler, machine, random, marks, commitMs, visibleAtOnce, imageForm } = deps;
    this.#scheduler = scheduler;
    this.#machine = machine;
    this.#random = random;
    this.#marks = marks;
    this.timing = { commitMs, stuckUntilMs: 0 };
    this.#imageForm = imageForm;
    this.#visible = visibleAtOnce ? 'atOnce' : 'whenDone';
  }

  /** Opens the database for a starting process. */
  open(files: FileSystem, path: string, isAlive: () => boolean): StoredBackend {
    const opened = this.#at(files, path);
    this.#reopen(opened);
    return new ProcessBackend(opened, this.#imageForm, {
      isAlive,
      failure: () => {
        const fails = this.failsNext;
        this.failsNext = false;
        return fails ? Object.assign(new Error('EIO: database'), { code: 'EIO' }) : undefined;
      },
      replaceBy: (from) => {
        const replacement = this.#at(files, from);
        files.rename(from, path);
        files.syncDir(folderOf(path));
        this.#reopen(replacement);
        return replacement;
      },
    });
  }

  /** The database in that file, as the running process sees it. */
  contentOf(files: FileSystem, path: string): MemoryBackend | undefined {
    return files.exists(path) ? this.#stored.get(readFileBytes(files, path)[0] ?? 0)?.content : undefined;
  }

  /** Simulates the death of the process. With `powerLoss`, the page cache is lost too. */
  crash(powerLoss: boolean): void {
    this.#era++;
    this.failsNext = false;
    for (const stored of this.#stored.values()) this.#crash(stored, powerLoss);
  }

  /** Goes with MemoryFileSystem.copy(). */
  copy(): () => void {
    const copies = [...this.#stored].map(([number, { content }]) => [number, content.afterCrash()] as const);
    return () => {
      for (const [number, content] of copies)
        this.#stored.set(number, { content, older: undefined, pending: undefined });
    };
  }

  #crash(stored: Stored, powerLoss: boolean): void {
    const { pending, older } = stored;
    stored.pending = undefined;
    if (powerLoss && older !== undefined && this.#random.below(2) === 0) {
      stored.content = older;
      stored.older = undefined;
      this.#marks.hit('commitKeptByKernelLost');
      return;
    }
    if (powerLoss) stored.older = undefined;
    if (pending === undefined) return;
    const fate = this.#random.below(3);
    if (fate === 0) {
      this.#marks.hit('commitInFlightLost');
      return;
    }
    this.#marks.hit('commitInFlightKept');
    // Only the last sync is missing, so all earlier commits are on disk.
    stored.older = !powerLoss && fate === 2 ? stored.content.afterCrash() : undefined;
    pending();
  }

  #reopen(stored: Stored): void {
    stored.content = stored.content.afterCrash({
      visible: this.#visible,
      later: (run) => this.#later(stored, run),
    });
  }

  #later(stored: Stored, run: () => void): void {
    const era = this.#era;
    stored.pending = run;
    const atMs = this.#machine.nowMs + this.timing.commitMs * (0.5 + this.#random.fraction());
    const end = (): void => {
      if (era !== this.#era) return;
      stored.pending = undefined;
      run();
    };
    this.#scheduler.at(Math.max(atMs, this.timing.stuckUntilMs), 'commit', end, this.#machine);
  }

  /** Returns the database in that file. Creates one if the file is missing, or is empty after a power loss. */
  #at(files: FileSystem, path: string): Stored {
    const isThere = files.exists(path);
    const bytes = isThere ? readFileBytes(files, path) : new Uint8Array(0);
    const known = this.#stored.get(bytes[0] ?? 0);
    if (known !== undefined) return known;
    // Numbers start at 1, because an empty file reads as 0.
    const number = this.#stored.size + 1;
    const content = isImage(bytes) ? MemoryBackend.ofImage(bytes) : new MemoryBackend();
    const stored: Stored = { content, older: undefined, pending: undefined };
    this.#stored.set(number, stored);
    const file = files.open(path, isThere ? 'write' : 'create');
    file.writeDurable(new Uint8Array([number]), 0);
    file.close();
    files.syncDir(folderOf(path));
    return stored;
  }
}

function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

interface ProcessEvents {
  isAlive(): boolean;
  /** The error with which the next commit or defragmentation fails, if any. */
  failure(): Error | undefined;
  /** Replaces this database with the one whose file is at `from`. */
  replaceBy(from: string): Stored;
}

/** One process's handle on the database. It does nothing once the process is dead. */
class ProcessBackend implements StoredBackend {
  readonly imageForm: string;
  #stored: Stored;
  /** The database that this process opened. */
  #content: MemoryBackend;
  readonly #process: ProcessEvents;

  constructor(stored: Stored, imageForm: string, process: ProcessEvents) {
    this.imageForm = imageForm;
    this.#stored = stored;
    this.#content = stored.content;
    this.#process = process;
  }

  view(): BackendView {
    return this.#content.view();
  }

  commit(batch: Batch, done: (error: Error | undefined) => void): void {
    if (!this.#process.isAlive()) return;
    const failure = this.#process.failure();
    if (failure !== undefined) this.#content.failNextCommit(failure);
    this.#content.commit(batch, (error) => {
      if (!this.#process.isAlive()) return;
      if (error === undefined) this.#stored.older = undefined;
      done(error);
    });
  }

  image(): BackendImage {
    return this.#content.image();
  }

  defragment(done: (error: Error | undefined) => void): void {
    if (!this.#process.isAlive()) return;
    // Unlike a failed commit, this failure changes nothing.
    const failure = this.#process.failure();
    this.#content.defragment(() => {
      if (this.#process.isAlive()) done(failure);
    });
  }

  replaceBy(path: string, done: (error: Error | undefined) => void): void {
    if (!this.#process.isAlive()) return;
    // Takes as long as a commit, and takes effect at the end.
    this.#content.defragment(() => {
      if (!this.#process.isAlive()) return;
      this.#stored = this.#process.replaceBy(path);
      this.#content = this.#stored.content;
      done(undefined);
    });
  }

  sizeBytes(): number {
    return this.#content.sizeBytes();
  }

  dataBytes(): number {
    return this.#content.dataBytes();
  }

  sizeInUseBytes(): number {
    return this.#content.sizeInUseBytes();
  }

  close(): void {
    this.#content.close();
  }
}
