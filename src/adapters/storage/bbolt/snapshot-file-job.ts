/** Writes a pinned state to a new bbolt file in etcd's schema, in slices. */
import { must } from '#core/base/assert.ts';
import type { Snapshot } from '#core/mvcc/snapshot.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import type { Job } from '#core/ports/job.ts';
import { DatabaseWriter } from './database-writer.ts';
import { GatheringFile } from '../gathering-file.ts';
import { SnapshotJob, type MetaRows } from './snapshot-job.ts';

interface Writing {
  readonly file: File;
  readonly gathered: GatheringFile;
  readonly job: SnapshotJob;
}

export class SnapshotFileJob implements Job<number> {
  readonly #files: FileSystem;
  readonly #path: string;
  readonly #snapshot: Snapshot;
  readonly #meta: MetaRows;
  /** Set by the first step. */
  #writing: Writing | undefined;

  /** Takes ownership of the pin, which close() releases. An existing file at `path` is replaced. */
  constructor(files: FileSystem, path: string, snapshot: Snapshot, meta: MetaRows) {
    this.#files = files;
    this.#path = path;
    this.#snapshot = snapshot;
    this.#meta = meta;
  }

  step(units: number): boolean {
    const { job, gathered } = (this.#writing ??= this.#begin());
    if (!job.step(units)) return false;
    gathered.flush();
    return true;
  }

  /** The size of the file in bytes. */
  result(): number {
    return must(this.#writing, 'a snapshot that has begun').job.result();
  }

  close(): void {
    if (this.#writing === undefined) this.#snapshot.release();
    else this.#writing.job.close();
    this.#writing?.file.close();
  }

  #begin(): Writing {
    if (this.#files.exists(this.#path)) this.#files.remove(this.#path);
    const file = this.#files.open(this.#path, 'create');
    const gathered = new GatheringFile(file);
    return { file, gathered, job: new SnapshotJob(this.#snapshot, new DatabaseWriter(gathered), this.#meta) };
  }
}
