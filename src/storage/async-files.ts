/** Creating and renaming files off the caller's thread, with a blocking fallback for a FileSystem that cannot. */
import { asError } from '../base/thrown.ts';
import type { FileCreated, FileSystem, IoDone } from '../ports/file-system.ts';

/** See FileSystem.createAsync. */
export function createAsync(fs: FileSystem, path: string, lengthBytes: number, done: FileCreated): void {
  if (fs.createAsync !== undefined) return fs.createAsync(path, lengthBytes, done);
  try {
    if (fs.exists(path)) fs.remove(path);
    const file = fs.open(path, 'create');
    file.truncate(lengthBytes);
    queueMicrotask(() => done(undefined, file));
  } catch (error) {
    queueMicrotask(() => done(asError(error)));
  }
}

/** See FileSystem.renameAsync. */
export function renameAsync(fs: FileSystem, from: string, to: string, done: IoDone): void {
  if (fs.renameAsync !== undefined) return fs.renameAsync(from, to, done);
  try {
    fs.rename(from, to);
    queueMicrotask(() => done(undefined));
  } catch (error) {
    queueMicrotask(() => done(asError(error)));
  }
}
