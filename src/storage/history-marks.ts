/** The files in `member/` that decide what a member does about a conflicting history; bootstrap/history-conflict.ts acts on them. */
import { dirname, join } from 'node:path';
import type { FileSystem } from '../ports/file-system.ts';

interface DataDirectory {
  readonly files: FileSystem;
  readonly dataDir: string;
}

/**
 * - `diverged` describes a conflict. While it exists, the member refuses to start.
 * - `authoritative` says that an operator has chosen this history. Only its existence counts.
 */
export function historyMark(dataDir: string, name: 'diverged' | 'authoritative'): string {
  return join(dataDir, 'member', name);
}

/** Records an operator's choice of this history, durably. Returns whether the member had stopped because of a conflict. */
export function keepHistory({ files, dataDir }: DataDirectory): boolean {
  const [diverged, authoritative] = [historyMark(dataDir, 'diverged'), historyMark(dataDir, 'authoritative')];
  const hadStopped = files.exists(diverged);
  if (hadStopped) files.rename(diverged, authoritative);
  else if (!files.exists(authoritative)) files.open(authoritative, 'create').close();
  files.syncDir(dirname(authoritative));
  return hadStopped;
}
