import { existsSync, rmSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { WriteBatch } from '#core/mvcc/backend.ts';
import { commit } from '#adapters/storage/bbolt/fill-database.ts';
import { BUCKETS } from '#adapters/storage/bbolt/snapshot-job.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';

/** Returns the altered bytes, or undefined if nothing changes. */
type Alter = (bytes: Uint8Array) => Uint8Array | undefined;

/**
 * Replaces a text by another of the same length in the database of a stopped server. quorate's database gets valid
 * checksums, so only a comparison with other members can reveal the change.
 */
export async function alterDatabase(dataDir: string, text: string, other: string): Promise<void> {
  if (text.length !== other.length) throw new Error('the texts differ in length');
  const dir = join(dataDir, 'member', 'snap');
  const alter: Alter = (bytes) => {
    const found = Buffer.from(bytes).toString('latin1');
    return found.includes(text) ? Buffer.from(found.replaceAll(text, other), 'latin1') : undefined;
  };
  const own = join(dir, DATABASE_FILE);
  const isAltered = existsSync(own) ? await alterValues(own, alter) : await alterFile(join(dir, 'db'), alter);
  if (!isAltered) throw new Error(`${text} is not in the database below ${dir}`);
}

async function alterFile(path: string, alter: Alter): Promise<boolean> {
  const bytes = alter(await readFile(path));
  if (bytes !== undefined) await writeFile(path, bytes);
  return bytes !== undefined;
}

async function alterValues(path: string, alter: Alter): Promise<boolean> {
  const hadLock = existsSync(`${path}-lock`);
  const backend = openDatabase({ path });
  try {
    const batch = new WriteBatch();
    const view = backend.view();
    for (const { table } of BUCKETS) {
      const cursor = view.cursor(table);
      for (let isRow = cursor.seek(new Uint8Array(1)); isRow; isRow = cursor.next()) {
        const value = alter(cursor.value);
        if (value !== undefined) batch.put(table, cursor.key, value);
      }
    }
    view.close();
    await commit(backend, batch);
    return batch.size > 0;
  } finally {
    backend.close();
    if (!hadLock) rmSync(`${path}-lock`);
  }
}
