/** `quorate keep-history`: the operator's decision that this member's history is the right one. */
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';

/** Returns what to print. Needs no lock: a running member checks the file when it meets a conflict. */
export function keepHistoryIn(dataDir: string): string {
  const directory = new DataDirectory(new NodeFileSystem(), { dataDir });
  if (dataDir === '' || !directory.files.exists(directory.databaseDir)) {
    throw new Error(`--data-dir ${JSON.stringify(dataDir)} is not a data directory: it has no member/snap`);
  }
  const hadStopped = directory.keepHistory();
  const result = `The member in ${dataDir} keeps its history and rejects peers whose history conflicts with it.`;
  return hadStopped ? `${result} Start it again.` : result;
}
