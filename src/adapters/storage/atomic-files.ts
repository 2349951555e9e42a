/** Helpers that read, replace and copy entire files. */
import { runToEnd, type Work } from '#core/ports/job.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { equalBytes } from '#core/base/bytes.ts';
import { companionsOf } from './database-files.ts';

const CHUNK_BYTES = 256 * 1024;
const STEP_BYTES = 32 * CHUNK_BYTES;
const ZEROS = Buffer.alloc(CHUNK_BYTES);

export function readFileBytes(files: FileSystem, path: string): Uint8Array {
  using file = files.open(path, 'read');
  const bytes = new Uint8Array(file.size());
  return bytes.subarray(0, file.read(bytes, 0));
}

/** Replaces the file's contents atomically and durably. */
export function writeFileAtomic(files: FileSystem, path: string, bytes: Uint8Array): void {
  const temporary = `${path}.tmp`;
  removeIfThere(files, temporary);
  const file = files.open(temporary, 'create');
  try {
    file.writeDurable(bytes, 0);
  } finally {
    file.close();
  }
  files.rename(temporary, path);
  files.syncDir(path.slice(0, path.lastIndexOf('/')));
}

/** Copies a file, leaving holes for zeros. The data is durable on return; the caller must sync the directory. */
export function copySparse(files: FileSystem, from: string, to: string): void {
  runToEnd(copySparseInSteps(files, from, to));
}

/** copySparse in short steps, each of which ends with a sync. */
export function* copySparseInSteps(files: FileSystem, from: string, to: string): Work<void> {
  removeIfThere(files, to);
  using source = files.open(from, 'read');
  const target = files.open(to, 'create');
  try {
    const size = source.size();
    target.truncate(size);
    const buffer = new Uint8Array(Math.min(CHUNK_BYTES, size));
    for (let at = 0; at < size; at += CHUNK_BYTES) {
      const chunk = buffer.subarray(0, source.read(buffer, at));
      if (!ZEROS.subarray(0, chunk.length).equals(chunk)) target.write(chunk, at);
      if ((at + CHUNK_BYTES) % STEP_BYTES !== 0) continue;
      target.sync();
      yield 1;
    }
    target.sync();
  } finally {
    target.close();
  }
}

/** Creates a hard link, which takes no time or space, or else a copy. `from` must not change afterwards. */
export function linkOrCopy(files: FileSystem, from: string, to: string): void {
  removeIfThere(files, to);
  try {
    files.link(from, to);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error;
    copySparse(files, from, to);
  }
}

export function removeIfThere(files: FileSystem, path: string): void {
  if (files.exists(path)) files.remove(path);
}

/** Removes the database `name` together with its lock file and temporary files. */
export function removeDatabaseFiles(files: FileSystem, dir: string, name: string): void {
  removeIfThere(files, `${dir}/${name}`);
  removeCompanions(files, dir, name);
}

/** Removes only the lock file and the temporary files of the database `name`. */
export function removeCompanions(files: FileSystem, dir: string, name: string): void {
  for (const companion of companionsOf(name)) removeIfThere(files, `${dir}/${companion}`);
}

export function fileStartsWith(files: FileSystem, path: string, beginning: Uint8Array): boolean {
  using file = files.open(path, 'read');
  const found = new Uint8Array(beginning.length);
  return file.read(found, 0) === found.length && equalBytes(found, beginning);
}
