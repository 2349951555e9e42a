/**
 * A value that is built from files and rebuilt when they change, because certificates are renewed while a server runs.
 */
import { messageOf } from '#core/base/thrown.ts';
import { statSync } from 'node:fs';
import { hasFixedContent, readGivenFile } from '../given-files.ts';
import type { NamedFile } from '#core/ports/tls-settings.ts';

/** A file that cannot be used. The message is one line for the operator, and names the flag and the file. */
export class FileProblem extends Error {
  override readonly name = 'FileProblem';

  constructor(file: NamedFile, cause: unknown) {
    const reason = messageOf(cause)
      .trim()
      .replaceAll(/\s*[\r\n]+\s*/g, ' ');
    super(`invalid value ${JSON.stringify(file.path)} for flag ${file.flag}: ${reason}`, { cause });
  }
}

export interface FileSource<T> {
  readonly files: readonly NamedFile[];
  /** Gets the contents in the order of `files`. Throws FileProblem. */
  readonly make: (contents: readonly Buffer[]) => T;
}

export interface FileBackedOptions<T> extends FileSource<T> {
  readonly onReload: () => void;
  /** Called once per problem, when the files have changed and cannot be used any more. */
  readonly onProblem: (problem: FileProblem) => void;
}

export class FileBacked<T> {
  readonly #options: FileBackedOptions<T>;
  /** The state of the files that #value was made from. */
  #fingerprint: string;
  #value: T;
  #problem: FileProblem | undefined;

  /** Throws FileProblem if the files cannot be used. */
  constructor(options: FileBackedOptions<T>) {
    this.#options = options;
    // Taken before the files are read, so that the next comparison detects a change in between.
    this.#fingerprint = fingerprintOf(options.files);
    this.#value = read(options);
  }

  /** The value from the latest usable version of the files. It is the same object until they change. */
  get lastGood(): T {
    this.#refresh();
    return this.#value;
  }

  /** The value from the current files. Throws FileProblem if they are unusable. */
  get latest(): T {
    this.#refresh();
    if (this.#problem !== undefined) throw this.#problem;
    return this.#value;
  }

  #refresh(): void {
    const fingerprint = fingerprintOf(this.#options.files);
    if (fingerprint === this.#fingerprint) {
      this.#problem = undefined;
      return;
    }
    try {
      this.#value = read(this.#options);
      this.#fingerprint = fingerprint;
      this.#problem = undefined;
      this.#options.onReload();
    } catch (error) {
      if (!(error instanceof FileProblem)) throw error;
      const isNew = this.#problem?.message !== error.message;
      this.#problem = error;
      if (isNew) this.#options.onProblem(error);
    }
  }
}

function read<T>({ files, make }: FileBackedOptions<T>): T {
  return make(
    files.map((file) => {
      try {
        return readGivenFile(file.path);
      } catch (error) {
        throw new FileProblem(file, error);
      }
    }),
  );
}

/** Changes when a file is replaced or rewritten, and when a symlink is retargeted. */
function fingerprintOf(files: readonly NamedFile[]): string {
  return files.map(stateOf).join(' ');
}

function stateOf({ path }: NamedFile): string {
  if (hasFixedContent(path)) return 'fixed';
  try {
    const stats = statSync(path, { bigint: true });
    const { dev, ino, size, mtimeNs, ctimeNs } = stats;
    // A pipe is about to be read for the only time.
    return stats.isFIFO() ? 'fixed' : `${dev}:${ino}:${size}:${mtimeNs}:${ctimeNs}`;
  } catch {
    // The read that follows reports the cause.
    return 'unreadable';
  }
}
