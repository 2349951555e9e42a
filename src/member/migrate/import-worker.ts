/** Entry point of the worker thread that converts one database. */
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { serveCalls } from '#adapters/platform/worker-server.ts';
import { BackgroundSync } from '#adapters/storage/background-sync.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import type { ImportApi } from './import-database.ts';
import { fillFromSource } from './import-source.ts';

serveCalls<ImportApi>(async (task, call) => {
  const files = new NodeFileSystem();
  const filled = openDatabase({ path: task.target, noSync: true, noJournal: true });
  using made = files.open(task.target, 'read');
  const sync = new BackgroundSync(made);
  try {
    await fillFromSource(files, task, filled, (doneShare) => {
      call.signal.throwIfAborted();
      sync.begin();
      call.report(doneShare);
    });
  } finally {
    filled.close();
  }
  await sync.end();
});
