/** `inspect --backup`: compares a stopped member's data with a backup. It reads only the listing, so it needs no key. */
import type { Generation } from '#adapters/backup/catalog.ts';
import {
  contenders,
  newestRestorable,
  readHistories,
  rivalryText,
  stateText,
  type History,
} from '#adapters/backup/histories.ts';
import { compareWithBackup, type Comparison } from '#adapters/backup/lineage.ts';
import type { Mark } from '#adapters/backup/names.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { ALL } from '#member/bootstrap/directory/markers.ts';
import { lockIdle } from '#member/offline/idle-directory.ts';
import type { DirectoryPaths, DirectorySummary } from '#core/ports/directory-access.ts';
import { hasMark } from '#member/restore/local-history.ts';
import { EntryCursor } from '#adapters/storage/wal/entry-cursor.ts';
import { listSegments } from '#adapters/storage/wal/recovery.ts';
import { listGenerations } from '../../cluster/read-backup.ts';

export interface InspectedBackup extends Comparison {
  /** Without credentials. */
  readonly url: string;
  /** The current history, or several that compete. */
  readonly open: readonly History[];
  readonly generations: readonly Generation[];
}

type Survivor = DirectoryPaths & DirectorySummary;

/** Rejects if the backup has nothing to restore: a wrong URL must not make a directory look like the newest state. */
export async function inspectBackup(location: string, idleMs?: number): Promise<InspectedBackup> {
  const url = redactUrl(location);
  const generations = await listGenerations(location, idleMs);
  const histories = readHistories(generations);
  const chain = newestRestorable(histories);
  if (chain === undefined) throw new Error(`no backup found at ${url}: check the URL, and that its volume is mounted`);
  return { url, newer: 'unknown', chain, open: contenders(histories), generations };
}

export async function compareBackup(backup: InspectedBackup, survivor: Survivor | undefined): Promise<InspectedBackup> {
  if (survivor === undefined || backup.open.length > 1) return backup;
  return { ...backup, ...(await compareDirectory(backup.generations, survivor)) };
}

async function compareDirectory(
  generations: readonly Generation[],
  survivor: Survivor,
): Promise<Comparison | undefined> {
  const { files, walDir, release } = lockIdle(survivor, 'stop the member first');
  try {
    const { index: lastIndex, revision, clusterId } = survivor;
    const log = { read: (index: number): EntryCursor => new EntryCursor(files, walDir, index) };
    const local = {
      clusterId: BigInt(`0x${clusterId}`),
      firstIndex: listSegments(files, walDir)[0]?.index ?? 0,
      lastIndex,
      revision,
      revisionMax: revision,
      isEmpty: revision <= 1,
      hasMark: (mark: Mark): Promise<boolean | undefined> => hasMark(log, mark),
    };
    // ALL stays on a member that has never led, so it says nothing about today's generations.
    const superseded = new DataDirectory(files, survivor).read('superseded') ?? ALL;
    return await compareWithBackup(generations, local, superseded === ALL ? {} : superseded);
  } finally {
    release();
  }
}

export function backupLines({ url, chain, open }: InspectedBackup): string[] {
  const state = `backup at ${url}: ${stateText(chain.end)} in generation ${chain.generation.text}`;
  return open.length > 1 ? [`${url}: ${rivalryText(open)}`] : [state];
}

export function backupJson({ url, newer, chain: { generation, end }, open }: InspectedBackup): object {
  const { term, index, revision, timeMs } = end;
  const state = { generation: generation.text, term, index, revision, time: new Date(timeMs).toISOString() };
  return {
    url,
    newer,
    ...state,
    rivalGenerations: open.length > 1 ? open.map(({ newest }) => newest.text) : undefined,
  };
}
