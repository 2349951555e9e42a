import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Every path below the directory with a hash of its content, to show that nothing has changed. */
export function contentsOf(dataDir: string): string[] {
  const files = readdirSync(dataDir, { recursive: true, withFileTypes: true });
  return files
    .map((file) => {
      const path = join(file.parentPath, file.name);
      // LMDB's reader table holds no data.
      if (file.name.endsWith('.mdb-lock')) return path;
      return `${path} ${file.isDirectory() ? 'dir' : createHash('sha256').update(readFileSync(path)).digest('hex')}`;
    })
    .sort();
}
