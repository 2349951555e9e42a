/** `quorate keep-history`: the operator's decision that this member's history is the right one. */
import { join } from 'node:path';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { keepHistory } from '../storage/history-marks.ts';

/** Returns what to print. Needs no lock: a running member checks the file when it meets a conflict. */
export function keepHistoryIn(dataDir: string): string {
  const files = new NodeFileSystem();
  if (dataDir === '' || !files.exists(join(dataDir, 'member', 'snap'))) {
    throw new Error(`--data-dir ${JSON.stringify(dataDir)} is not a data directory: it has no member/snap`);
  }
  const hadStopped = keepHistory({ files, dataDir });
  const result = `The member in ${dataDir} keeps its history and rejects peers whose history conflicts with it.`;
  return hadStopped ? `${result} Start it again.` : result;
}
