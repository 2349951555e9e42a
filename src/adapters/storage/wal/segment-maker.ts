import { assert } from '#core/base/assert.ts';
import { asError } from '#core/base/thrown.ts';
import type { IoDone } from '#core/ports/file-system.ts';
import { TEMP_SUFFIX, type SegmentName } from './format.ts';
import { SegmentFile } from './segment-file.ts';
import type { WalOptions } from './wal-options.ts';

interface Prepared {
  readonly file: SegmentFile;
  readonly path: string;
}

type SegmentMade = (error: Error | undefined, file?: SegmentFile) => void;

/**
 * Creates WAL files off the main thread. A file gets its final name only after its first records are on disk, so every
 * file with a WAL name has a header. The next file can be prepared under a temporary name while the current one is
 * still in use.
 */
export class SegmentMaker {
  readonly #options: WalOptions;
  readonly #segmentBytes: number;
  #prepared: Prepared | undefined;
  #isCreating = false;
  /** The make() or close() that waits for the file being created. The WAL never calls both at once. */
  #afterCreate: (() => void) | undefined;

  constructor(options: WalOptions, segmentBytes: number) {
    this.#options = options;
    this.#segmentBytes = segmentBytes;
  }

  /** Creates the file with sequence number `seq` ahead of time. After an error, make() tries again. */
  prepare(seq: number, done: IoDone): void {
    if (this.#prepared === undefined && !this.#isCreating) this.#create(seq, done);
  }

  /** Makes `segment` with `head` as its first bytes; it is the newest file from then on, durably. */
  make(segment: SegmentName, head: Uint8Array, done: SegmentMade): void {
    const again = (): void => this.make(segment, head, done);
    const prepared = this.#prepared;
    this.#prepared = undefined;
    if (prepared !== undefined) this.#install(prepared, segment, head, done);
    else if (this.#isCreating) this.#waitForCreate(again);
    else this.#create(segment.seq, (error) => (error === undefined ? again() : done(error)));
  }

  /** Removes the prepared file, if there is an unused one. */
  close(done: () => void): void {
    if (this.#isCreating) return this.#waitForCreate(() => this.close(done));
    const prepared = this.#prepared;
    if (prepared === undefined) return done();
    this.#prepared = undefined;
    // If the removal fails, the next start removes the file.
    prepared.file.close(() => this.#options.fs.removeAsync(prepared.path, () => done()));
  }

  #waitForCreate(next: () => void): void {
    assert(this.#afterCreate === undefined, 'two calls wait for a new WAL file', { dir: this.#options.dir });
    this.#afterCreate = next;
  }

  #install({ file, path }: Prepared, segment: SegmentName, head: Uint8Array, done: SegmentMade): void {
    const { fs, dir, lock, progress } = this.#options;
    const ended: IoDone = (error) => {
      progress?.step();
      if (error === undefined) done(undefined, file);
      else file.close(() => done(error));
    };
    file.write(head, (writeError) => {
      if (writeError !== undefined) return ended(writeError);
      fs.renameAsync(path, `${dir}/${segment.name}`, (renameError) => {
        if (renameError !== undefined) return ended(renameError);
        progress?.step();
        lock?.advance();
        fs.syncDirAsync(dir, ended);
      });
    });
  }

  /** Sets #prepared unless it fails. */
  #create(seq: number, done: IoDone): void {
    const { fs, dir, lock, progress } = this.#options;
    const path = `${dir}/${seq}${TEMP_SUFFIX}`;
    const ended: IoDone = (error) => {
      progress?.step();
      this.#isCreating = false;
      const waiting = this.#afterCreate;
      this.#afterCreate = undefined;
      done(error);
      waiting?.();
    };
    this.#isCreating = true;
    fs.createAsync(path, this.#segmentBytes, (createError, created) => {
      if (created === undefined) return ended(createError);
      try {
        lock?.prepare(path);
      } catch (lockError) {
        created.close();
        return ended(asError(lockError));
      }
      const file = new SegmentFile(created, 0, this.#segmentBytes, this.#options);
      file.fillAhead();
      this.#prepared = { file, path };
      ended(undefined);
    });
  }
}
