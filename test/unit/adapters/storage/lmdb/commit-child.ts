/**
 * Makes the given number of commits of 200 rows of 1 kB, and prints a line before and after each. After the first
 * failure, it prints the file's growth, retries, and then tries a smaller commit. Finally it prints the row count.
 */
import { writeSync } from 'node:fs';
import { NoSpaceError, WriteBatch } from '#core/mvcc/backend.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';

const path = process.argv[2]!;
const commits = Number(process.argv[3]);
const backend = openLmdbBackend({ path });
let sizeBytes = 0;

function step(n: number): void {
  if (n === commits) {
    backend.close();
    return;
  }
  const batch = new WriteBatch();
  for (let i = 0; i < 200; i++) batch.put('rev', Buffer.from(`${n}/${i}`), new Uint8Array(1000));
  writeSync(1, `commit ${n}\n`);
  backend.commit(batch, (error) => {
    if (error === undefined) {
      writeSync(1, `done ${n}\n`);
      sizeBytes = backend.sizeBytes();
      step(n + 1);
    } else {
      reportFailure(error);
    }
  });
}

function reportFailure(error: Error): void {
  writeSync(1, `${error instanceof NoSpaceError ? 'no room' : 'failed'}: ${error.message}\n`);
  writeSync(1, `longer by ${backend.sizeBytes() - sizeBytes}\n`);
  const commit = (rows: number, then: () => void): void => {
    const batch = new WriteBatch();
    for (let i = 0; i < rows; i++) batch.put('rev', Buffer.from(`again/${i}`), new Uint8Array(1000));
    backend.commit(batch, (error) => {
      writeSync(1, `${rows}: ${error === undefined ? 'done' : 'no room'}\n`);
      then();
    });
  };
  commit(200, () =>
    commit(1, () => {
      backend.close();
      writeSync(1, `rows ${countRows(openLmdbBackend({ path }))}\n`);
    }),
  );
}

function countRows(reopened: Backend): number {
  const view = reopened.view();
  const cursor = view.cursor('rev');
  let rows = 0;
  for (let on = cursor.seek(new Uint8Array(0)); on; on = cursor.next()) rows++;
  view.close();
  return rows;
}

step(0);
