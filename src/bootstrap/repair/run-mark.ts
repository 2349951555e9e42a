/**
 * The file `member/running`, which a clean stop removes. Damage that is read through LMDB's memory map kills the process
 * without a trace, and this file makes a later start verify the database. Its length counts the runs since the last clean stop
 * or complete verification. It is not synced, and a failure to write it is ignored: a full disk must not prevent a start.
 */
import { join } from 'node:path';
import type { FileSystem } from '../../ports/file-system.ts';
import { removeIfThere } from '../../storage/atomic-files.ts';

export class RunMark {
  /** The consecutive runs before this one that ended abnormally. */
  readonly abnormalExits: number;
  readonly #files: FileSystem;
  readonly #path: string;

  constructor(files: FileSystem, memberDir: string) {
    this.#files = files;
    this.#path = join(memberDir, 'running');
    this.abnormalExits = files.exists(this.#path) ? files.sizeOf(this.#path) : 0;
  }

  begin(): void {
    this.#set(this.abnormalExits + 1);
  }

  /** The earlier exits had another cause than damage that is still there. */
  verified(): void {
    this.#set(1);
  }

  /** The start was refused. */
  undo(): void {
    this.#set(this.abnormalExits);
  }

  end(): void {
    this.#set(0);
  }

  #set(runs: number): void {
    const files = this.#files;
    try {
      if (runs === 0) return removeIfThere(files, this.#path);
      const file = files.open(this.#path, files.exists(this.#path) ? 'write' : 'create');
      try {
        file.truncate(runs);
      } finally {
        file.close();
      }
    } catch {
      // See above.
    }
  }
}
