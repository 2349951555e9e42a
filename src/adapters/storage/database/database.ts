/**
 * Storage format 2 (ADR 7): the Backend port on top of another backend, the file. The file holds each table as
 * checksummed blocks (block.ts), and recent index rows in a journal (journal.ts).
 */
import { assert, must } from '#core/base/assert.ts';
import { EMPTY, copyBytes } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import type {
  BackendImage,
  BackendView,
  Batch,
  CopyCheck,
  FreePages,
  Operations,
  StoredBackend,
  Table,
} from '#core/mvcc/backend.ts';
import { AppendLayer, MapLayer, type Layer } from '#core/mvcc/layer.ts';
import { LayersBatch } from '#core/mvcc/layers-batch.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import { HEADER_BYTES } from '../lmdb/page-format.ts';
import { BLOCK_BYTES_MAX } from './block-cutter.ts';
import type { OnDamage } from './block-view.ts';
import type { FileWrites } from './block-writer.ts';
import { CHECKPOINT_START } from './checkpoint.ts';
import { CommitPlan, type IndexState, type JournalLimits } from './commit-plan.ts';
import { DatabaseView } from './database-view.ts';
import { isStored, readJournal } from './journal.ts';

export interface DatabaseSettings {
  /** The unit in which the file allocates space. */
  readonly pageBytes: number;
  /** Returns the limits for the next commit, given the size of the database. */
  readonly journalLimits: (sizeInUseBytes: number) => JournalLimits;
}

export class Database implements StoredBackend {
  readonly file: StoredBackend;
  onDamage: OnDamage | undefined;
  readonly #settings: DatabaseSettings;
  /** As of the last commit whose `done` was called. */
  #index: IndexState;
  /** The commit in flight. */
  #plan: CommitPlan | undefined;

  /** Reads the journal. Throws DamagedDataError. */
  constructor(file: StoredBackend, settings: DatabaseSettings) {
    this.file = file;
    this.#settings = settings;
    this.#index = this.#readIndex();
  }

  get imageForm(): string {
    return this.file.imageForm;
  }

  view(): BackendView {
    const file = this.file.view();
    // The file's view may already include the commit in flight.
    const next = this.#plan?.result?.journal;
    try {
      const journal = next !== undefined && isStored(file, next) ? next : this.#index.journal;
      return new DatabaseView(file, journal, this.#report);
    } catch (error) {
      file.close();
      this.#report(error);
      throw error;
    }
  }

  commit(batch: Batch, done: (error: Error | undefined) => void): void {
    assert(this.#plan === undefined, 'commit before the previous one was done');
    const { pageBytes, journalLimits } = this.#settings;
    const limits = journalLimits(this.file.sizeInUseBytes());
    const layers = batch instanceof LayersBatch ? batch.layers : collect(batch.operations());
    const file = this.file.view();
    const rows = new DatabaseView(file, this.#index.journal);
    const plan = new CommitPlan({ ...this.#index, file, rows, pageBytes, dataBytes: this.dataBytes() }, layers, limits);
    const end = (): void => {
      this.#plan = undefined;
      rows.close();
    };
    this.#plan = plan;
    const writes = { size: batch.size, isAwaited: batch.isAwaited, operations: () => new Writes(plan.writes()) };
    try {
      this.file.commit(writes, (error) => {
        end();
        if (error === undefined) this.#index = must(plan.result, 'result of a committed plan');
        else this.#report(error);
        done(error);
      });
    } catch (error) {
      end();
      throw error;
    }
  }

  warmUp(done: (readBytes: number) => void): void {
    if (this.file.warmUp === undefined) done(0);
    else this.file.warmUp(done);
  }

  image(): BackendImage {
    const image = this.file.image();
    return {
      view: new DatabaseView(image.view, this.#index.journal, this.#report),
      sizeBytes: image.sizeBytes,
      read: (into, position) => image.read(into, position),
      close: () => image.close(),
    };
  }

  replaceBy(path: string, done: (error: Error | undefined) => void): void {
    this.file.replaceBy(path, (error) => {
      try {
        // The file may have been replaced despite an error, if only the directory's sync failed.
        this.#index = this.#readIndex();
      } catch (readError) {
        return done(readError as Error);
      }
      done(error);
    });
  }

  defragment(done: (error: Error | undefined) => void, check?: CopyCheck): void {
    this.file.defragment(done, check);
  }

  abortDefragment(): boolean {
    return this.file.abortDefragment?.() ?? false;
  }

  copyBytes(): number {
    return this.file.copyBytes?.() ?? 0;
  }

  sizeBytes(): number {
    return this.file.sizeBytes();
  }

  sizeInUseBytes(): number {
    return this.file.sizeInUseBytes();
  }

  freePages(): FreePages | undefined {
    const pages = this.file.freePages?.();
    return pages && { ...pages, sharedBytesMax: BLOCK_BYTES_MAX - HEADER_BYTES };
  }

  /**
   * A file without a count starts from the pages of its data tables, because counting would read all of it. The count
   * then includes the padding of that time, but never exceeds the pages.
   */
  dataBytes(): number {
    return Math.min(this.#index.journal.dataBytes ?? Infinity, this.file.dataBytes());
  }

  close(): void {
    this.file.close();
  }

  readonly #report = (error: unknown): void => {
    if (error instanceof DamagedDataError) this.onDamage?.(error);
  };

  #readIndex(): IndexState {
    const file = this.file.view();
    try {
      return { journal: readJournal(file), checkpoint: CHECKPOINT_START };
    } finally {
      file.close();
    }
  }
}

/** Copies the operations into layers, newest first. Rows in key order are packed, as in a Stage. */
function collect(operations: Operations): Layer[] {
  const [unordered, packed] = [new MapLayer(), new AppendLayer()];
  while (operations.next()) {
    const { table, key, value } = operations;
    if (!packed.append(table, key, value ?? DELETED)) unordered.set(table, key, value ? copyBytes(value) : DELETED);
  }
  return [unordered, packed];
}

class Writes implements Operations {
  table: Table = 'meta';
  key = EMPTY;
  value: Uint8Array | undefined;
  readonly #writes: FileWrites;

  constructor(writes: FileWrites) {
    this.#writes = writes;
  }

  next(): boolean {
    const { done, value: write } = this.#writes.next();
    if (done === true) return false;
    ({ table: this.table, key: this.key, value: this.value } = write);
    return true;
  }
}
