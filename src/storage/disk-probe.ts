import type { FileSystem } from '../ports/file-system.ts';

const BLOCK = new Uint8Array(4096);

/**
 * Writes one block durably to a temporary file at `path` and removes the file, all off the main thread. An error counts as a
 * response: the caller only asks whether the disk hangs.
 */
export function probeDisk(fs: FileSystem, path: string, done: () => void): void {
  fs.createAsync(path, 0, (_error, file) => {
    if (file === undefined) return done();
    file.writeDurableAsync(BLOCK, 0, () => {
      file.close();
      fs.removeAsync(path, () => done());
    });
  });
}
