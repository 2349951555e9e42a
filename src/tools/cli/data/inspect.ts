/** `inspect`: compares the data directories of stopped members, and their backup, and finds the newest. */
import { messageOf } from '#core/base/thrown.ts';
import { join } from 'node:path';
import type { DirectoryAccess, DirectoryPaths, DirectorySummary } from '#core/ports/directory-access.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { textTable } from '../write-out.ts';
import { nextStart, type NextStart } from '#member/offline/next-start.ts';
import { NoStateError } from '#member/offline/no-state.ts';
import { safeText } from '#core/base/key-text.ts';
import { backupJson, backupLines, compareBackup, inspectBackup, type InspectedBackup } from './inspect-backup.ts';

export interface InspectedDirectory {
  readonly dir: string;
  /** The summary, or an error message if the directory cannot be read. */
  readonly found: DirectorySummary | string;
  /** It holds no state, so it cannot be the newest. */
  readonly isBlank?: boolean;
  readonly start: NextStart;
}

export interface Inspection {
  readonly directories: readonly InspectedDirectory[];
  /** More than one where they are equally new; none if any is unreadable, or if they belong to different clusters. */
  readonly newest: readonly string[];
  /** Set if a backup was given. It is compared with the newest directory. */
  readonly backup?: InspectedBackup | undefined;
}

const BACKUP_HINT = 'a continuous backup may be newer than these directories: compare it with --backup URL';

export async function inspect(
  dirs: readonly DirectoryPaths[],
  access: DirectoryAccess,
  backupUrl?: string,
): Promise<Inspection> {
  const directories: InspectedDirectory[] = [];
  for (const { dataDir: dir, walDir } of dirs) {
    const read = await withTemporaryDirectory('inspect', (temporary) =>
      access.summarize({ dataDir: dir, walDir, workDir: join(temporary, 'copy'), committedOnly: false }),
    ).then(
      (found) => ({ found }),
      (error: unknown) => ({ found: messageOf(error), isBlank: error instanceof NoStateError }),
    );
    directories.push({ dir, ...read, start: nextStart(dir, walDir) });
  }
  const newest = newestOf(directories);
  if (backupUrl === undefined) return { directories, newest };
  const at = directories.findIndex(({ dir }) => dir === newest[0]);
  const [paths, found] = [dirs[at], directories[at]?.found];
  const survivor = paths !== undefined && typeof found === 'object' ? { ...paths, ...found } : undefined;
  return { directories, newest, backup: await compareBackup(await inspectBackup(backupUrl), survivor) };
}

export function isUnreadable({ found, isBlank }: InspectedDirectory): boolean {
  return typeof found === 'string' && isBlank !== true;
}

/** Compares logs as a Raft election does: the later last term wins, then the higher index. */
function newestOf(directories: readonly InspectedDirectory[]): readonly string[] {
  const read = directories.flatMap(({ dir, found }) => (typeof found === 'string' ? [] : [{ dir, ...found }]));
  // The unreadable directory may be the newest one.
  if (directories.some(isUnreadable)) return [];
  if (new Set(read.map(({ clusterId }) => clusterId)).size !== 1) return [];
  const sorted = read.sort((a, b) => b.term - a.term || b.index - a.index);
  return sorted
    .filter(({ term, index }) => term === sorted[0]?.term && index === sorted[0].index)
    .map(({ dir }) => dir);
}

export async function inspectionText(inspection: Inspection, format: 'table' | 'json'): Promise<string> {
  const { directories, newest, backup } = inspection;
  if (format === 'json') {
    const overall = backup?.newer === 'backup' ? [backup.url] : backup?.newer === 'unknown' ? [] : newest;
    return JSON.stringify({
      directories: directories.map(asJson),
      newest: overall,
      backup: backup && backupJson(backup),
    });
  }
  const head = ['DIRECTORY', 'MEMBER', 'CLUSTER', 'TERM', 'INDEX', 'COMMITTED', 'REVISION', 'MEMBERS'];
  const rows = directories.flatMap(({ dir, found }) => (typeof found === 'string' ? [] : [[dir, ...cells(found)]]));
  const problems = directories.flatMap(({ found }) => (typeof found === 'string' ? [found] : []));
  return [
    ...(rows.length > 0 ? [await textTable(head, rows)] : []),
    ...problems,
    ...directories.map(startLine),
    ...(backup === undefined ? [BACKUP_HINT] : backupLines(backup)),
    (backup && backupVerdict(backup, newest)) ?? verdict(newest, rows.length, directories.filter(isUnreadable).length),
  ].join('\n');
}

function startLine({ dir, start: { step, detail } }: InspectedDirectory): string {
  return `next start of ${dir}: ${step}${detail === undefined ? '' : ` (${safeText(detail)})`}`;
}

function cells(found: DirectorySummary): string[] {
  const { name, memberId, clusterId, term, index, commitIndex, revision, members } = found;
  const who = name === '' ? memberId : `${name} (${memberId})`;
  return [who, clusterId, ...[term, index, commitIndex, revision].map(String), members.join(', ')];
}

/** undefined if the verdict on the directories stands. */
function backupVerdict({ newer, chain }: InspectedBackup, [dir]: readonly string[]): string | undefined {
  if (dir === undefined || newer === 'directory') return undefined;
  if (newer === 'backup')
    return `newest: the backup, which is ahead of ${dir}: use \`quorate restore --generation=${chain.generation.text}\``;
  return (
    `cannot tell whether the backup or ${dir} is newer: neither is seen to continue the other, and revisions do not ` +
    'order states across a restore. Check the URL, and compare the data'
  );
}

function verdict(newest: readonly string[], readable: number, unreadable: number): string {
  if (readable === 0) return 'no directory could be read';
  if (unreadable > 0) {
    return `cannot tell which is newest: ${unreadable} of ${readable + unreadable} directories could not be read; fix that, or leave them out`;
  }
  const [first, ...others] = newest;
  if (first === undefined) return 'these are directories of different clusters: none is newer than another';
  return others.length === 0 ? `newest: ${first}` : `equally new: ${newest.join(', ')}`;
}

function asJson({ dir, found, start }: InspectedDirectory): object {
  return { directory: dir, ...(typeof found === 'string' ? { error: found } : found), nextStart: start };
}
