/** Flushes and evicts the files of one data directory. The rest of the page cache is left alone. */
import { execFile } from 'node:child_process';
import { open } from 'node:fs/promises';
import { promisify } from 'node:util';
import { filesBelow } from './proc.ts';

/** Writes the dirty pages of the files below `dir` to the device. */
export async function syncFiles(dir: string): Promise<void> {
  for (const path of await filesBelow(dir)) {
    const file = await open(path).catch((error: NodeJS.ErrnoException) => {
      // A running server removes old WAL segments.
      if (error.code !== 'ENOENT') throw error;
    });
    try {
      await file?.sync();
    } finally {
      await file?.close();
    }
  }
}

/** Evicts the files below `dir` with posix_fadvise. The server must have ended, because mapped pages stay. */
export async function evictFiles(dir: string): Promise<void> {
  await syncFiles(dir);
  for (const path of await filesBelow(dir)) await promisify(execFile)('dd', [`if=${path}`, 'iflag=nocache', 'count=0']);
}
