/** Entry point of the worker thread that converts one bbolt database to LMDB and then exits. */
import { messageOf } from '../base/thrown.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { BackgroundSync } from '../storage/background-sync.ts';
import { DatabaseError, DatabaseReader } from '../storage/bbolt/database-reader.ts';
import { fillDatabase } from '../storage/bbolt/fill-database.ts';
import { openDatabase } from '../storage/database/open.ts';
import { isDiskFull } from '../storage/disk-full.ts';
import type { ImportMessage, ImportTask } from './import-database.ts';

const { source, target } = workerData as ImportTask;

class Cancelled extends Error {}

let isCancelled = false;
parentPort?.once('message', () => {
  isCancelled = true;
});

function post(message: ImportMessage): void {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin
  parentPort?.postMessage(message);
}

async function importFile(): Promise<void> {
  const files = new NodeFileSystem();
  const file = files.open(source, 'read');
  try {
    const filled = openDatabase({ path: target, noSync: true, noJournal: true });
    const made = files.open(target, 'read');
    try {
      const sync = new BackgroundSync(made);
      try {
        await fillDatabase(new DatabaseReader(file), filled, (doneShare) => {
          if (isCancelled) throw new Cancelled();
          sync.begin();
          post({ doneShare });
        });
      } finally {
        filled.close();
      }
      await sync.end();
    } finally {
      made.close();
    }
  } finally {
    file.close();
  }
}

try {
  await importFile();
  post({ isDone: true });
} catch (error) {
  if (error instanceof Cancelled) post({ isDone: false });
  else {
    const text = messageOf(error);
    post({ error: text, isDamage: error instanceof DatabaseError, isDiskFull: isDiskFull(error) });
  }
}
// Otherwise the listener for a cancellation would keep the thread alive.
parentPort?.close();
