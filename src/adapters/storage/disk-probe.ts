import type { FileSystem } from '#core/ports/file-system.ts';

const BLOCK = new Uint8Array(4096);

/**
 * Writes one block durably to a temporary file at `path` and removes the file, all off the main thread. An error counts as a
 * response: the caller only asks whether the disk hangs.
 */
export function probeDisk(fs: FileSystem, path: string, onStep: (isDone: boolean) => void): void {
  fs.createAsync(path, 0, (_error, file) => {
    onStep(file === undefined);
    if (file === undefined) return;
    file.writeDurableAsync(BLOCK, 0, () => {
      onStep(false);
      file.close();
      fs.removeAsync(path, () => onStep(true));
    });
  });
}
