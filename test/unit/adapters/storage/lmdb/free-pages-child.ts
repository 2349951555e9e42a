/** Fills a data file up to the process's file size limit, deletes every other row, and prints how three commits end. */
import { WriteBatch } from '#core/mvcc/backend.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';

const backend = openLmdbBackend({ path: process.argv[2] as string, noSync: true });
let rows = 0;

function commit(batch: WriteBatch): Promise<string> {
  return new Promise((resolve) => backend.commit(batch, (error) => resolve(error?.message ?? 'done')));
}

function put(count: number, valueBytes: number): Promise<string> {
  const batch = new WriteBatch();
  for (let at = 0; at < count; at++) batch.put('rev', Buffer.from(`${rows++}`), new Uint8Array(valueBytes));
  return commit(batch);
}

while (rows < 1000 && (await put(5, 30_000)) === 'done');
const view = backend.view();
const deletions = new WriteBatch();
for (let row = 0; row < rows; row += 2) deletions.delete('rev', Buffer.from(`${row}`));
await commit(deletions);
await put(1, 1);
const pinned = await put(20, 30_000);
view.close();
console.log(JSON.stringify({ pinned, scattered: await put(1, 600_000), free: await put(20, 30_000) }));
backend.close();
