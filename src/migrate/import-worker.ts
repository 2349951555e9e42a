/** A thread that makes one database of ours from one of etcd's, and ends. Its own file, because threads begin with one. */
import { messageOf } from '../base/thrown.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { BackgroundSync } from '../storage/background-sync.ts';
import { DatabaseError, DatabaseReader } from '../storage/bbolt/database-reader.ts';
import { fillDatabase } from '../storage/bbolt/fill-database.ts';
import { NewDataFile } from '../storage/lmdb/loader/new-data-file.ts';
import { isDiskFull } from '../storage/disk-full.ts';
import type { ImportMessage, ImportTask } from './import-database.ts';

const { source, target } = workerData as ImportTask;

class Cancelled extends Error {}

let isCancelled = false;
parentPort?.once('message', () => {
  isCancelled = true;
});

function tell(message: ImportMessage): void {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin
  parentPort?.postMessage(message);
}

async function importFile(): Promise<void> {
  const files = new NodeFileSystem();
  const file = files.open(source, 'read');
  try {
    const filled = new NewDataFile(target);
    const made = files.open(target, 'read');
    try {
      const sync = new BackgroundSync(made);
      try {
        await fillDatabase(new DatabaseReader(file), filled, (doneShare) => {
          if (isCancelled) throw new Cancelled();
          sync.begin();
          tell({ doneShare });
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
  tell({ isDone: true });
} catch (error) {
  if (error instanceof Cancelled) tell({ isDone: false });
  else {
    const text = messageOf(error);
    tell({ error: text, isDamage: error instanceof DatabaseError, isDiskFull: isDiskFull(error) });
  }
}
// It would wait for a message that no longer matters.
parentPort?.close();
