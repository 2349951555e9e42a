/** Entry point of the worker thread that converts one database and then exits. */
import { messageOf } from '../base/thrown.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { BackgroundSync } from '../storage/background-sync.ts';
import { DatabaseError } from '../storage/bbolt/database-error.ts';
import { openDatabase } from '../storage/database/open.ts';
import { isDiskFull } from '../storage/disk-full.ts';
import type { ImportMessage, ImportTask } from './import-database.ts';
import { fillFromSource } from './import-source.ts';

const task = workerData as ImportTask;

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
  const filled = openDatabase({ path: task.target, noSync: true, noJournal: true });
  const made = files.open(task.target, 'read');
  try {
    const sync = new BackgroundSync(made);
    try {
      await fillFromSource(files, task, filled, (doneShare) => {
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
