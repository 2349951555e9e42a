/**
 * `snapshot save --salvage`: writes every row that passes its checksum to a snapshot, and lists what is missing. The WAL is not
 * replayed, because its transactions could give other results on incomplete data.
 */
import { createHash } from 'node:crypto';
import { closeSync, createReadStream, openSync, renameSync, rmSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { compareBytes, equalBytes, getUint64BE } from '#core/base/bytes.ts';
import { ifReadable } from '#core/base/read-failure.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { isDatabaseSetAside } from '../bootstrap/repair/repair-record.ts';
import { histMain, histSub, histUserKey } from '#core/mvcc/key-index.ts';
import { APPLIED, CURRENT_REVISION, MEMBER_IDENTITY } from '#core/mvcc/meta.ts';
import { encodeRevision, revisionMain } from '#core/mvcc/revision.ts';
import type { DirectoryPaths } from '#core/ports/directory-access.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { runToEnd } from '#core/ports/job.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { BUCKETS } from '#adapters/storage/bbolt/snapshot-job.ts';
import { DAMAGED_FILE, DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { SalvagedFile, type Gap } from '#adapters/storage/database/salvage.ts';
import { GatheringFile } from '#adapters/storage/gathering-file.ts';
import { examineWal } from '#adapters/storage/wal/examine.ts';
import { lockIdle } from './idle-directory.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';

/** Implements DirectoryAccess.salvageDirectory. */
export async function salvageDirectory(paths: DirectoryPaths, target: string): Promise<string[]> {
  const { files, walDir, release } = lockIdle(paths, 'stop that server first');
  const part = `${target}.part`;
  let fd: number | undefined;
  try {
    const { path, doubts } = sourceIn(new DataDirectory(files, paths));
    fd = openSync(path, 'r');
    const source = new SalvagedFile(fd, path);
    rmSync(part, { force: true });
    const { losses, appliedIndex } = writeSnapshot(files, source, part);
    const hash = createHash('sha256');
    await pipeline(createReadStream(part), hash);
    await appendFile(part, hash.digest(), { flush: true });
    renameSync(part, target);
    files.syncDir(dirname(target));
    return [...doubts, ...losses, ...unappliedEntries(files, walDir, appliedIndex)];
  } finally {
    rmSync(part, { force: true });
    if (fd !== undefined) closeSync(fd);
    release();
  }
}

/** Returns no line only if the WAL proves that the database has applied all of its entries. */
function unappliedEntries(fs: FileSystem, dir: string, appliedIndex: number | undefined): string[] {
  const lastIndex = runToEnd(examineWal({ fs, dir })).tail?.lastIndex;
  const isKnown = appliedIndex !== undefined && lastIndex !== undefined && lastIndex >= appliedIndex;
  if (isKnown && lastIndex === appliedIndex) return [];
  return [`${isKnown ? lastIndex - appliedIndex : 'any'} entries in the WAL that the database had not yet applied`];
}

/** While a member waits for a peer's state, its own database is the one that it has set aside. */
function sourceIn(directory: DataDirectory): { path: string; doubts: string[] } {
  const { files, databaseDir } = directory;
  const recorded = ifReadable(() => isDatabaseSetAside(directory.read('repairs')));
  const isSetAside = recorded ?? !files.exists(join(databaseDir, DATABASE_FILE));
  const path = join(databaseDir, isSetAside ? DAMAGED_FILE : DATABASE_FILE);
  if (!files.exists(path)) throw new Error(`${path} does not exist, so there is nothing to salvage`);
  const doubt =
    `perhaps all recent data: member/repairs is unreadable, so it was not checked whether ${DATABASE_FILE} or ` +
    `${DAMAGED_FILE} holds this member's data. The snapshot is from ${path}`;
  return { path, doubts: recorded === undefined ? [doubt] : [] };
}

function writeSnapshot(
  files: FileSystem,
  source: SalvagedFile,
  path: string,
): { losses: string[]; appliedIndex: number | undefined } {
  const file = files.open(path, 'create');
  try {
    const gathered = new GatheringFile(file);
    const writer = new DatabaseWriter(gathered);
    const losses = source.hasSums
      ? []
      : ['perhaps recent changes: outdated blocks cannot be detected without the table sums'];
    let appliedIndex: number | undefined;
    for (const { name, table } of BUCKETS) {
      writer.beginBucket(name);
      const { gaps, isOutdated } = source.read(table, (key, value) => {
        if (table === 'meta' && equalBytes(key, utf8Encode(APPLIED.index))) appliedIndex = getUint64BE(value, 0);
        const isOwnRow = table === 'meta' && (equalBytes(key, CURRENT_REVISION) || equalBytes(key, MEMBER_IDENTITY));
        if (!isOwnRow) writer.add(key, value);
      });
      writer.endBucket();
      if (isOutdated) losses.push(`recent changes of table ${table}, which has an outdated block`);
      if (table === 'rev') losses.push(...lostRevisions(source, gaps));
      else if (gaps.length > 0) losses.push(`some or all rows of table ${table}`);
    }
    writer.finish();
    gathered.flush();
    return { losses, appliedIndex };
  } finally {
    file.close();
  }
}

/** Names the keys of the lost revisions, as far as the index is readable and has left the journal. */
function lostRevisions(source: SalvagedFile, gaps: readonly Gap[]): string[] {
  const mainOf = (bound: Uint8Array): number =>
    revisionMain(Uint8Array.from({ length: 17 }, (_, at) => bound[at] ?? 0));
  const losses = gaps.map(
    ({ first, last }) =>
      `revisions ${mainOf(first)} to ${last === undefined ? 'the newest' : mainOf(last)}, in full or in part`,
  );
  if (gaps.length === 0) return losses;
  source.read('hist', (row) => {
    const revision = encodeRevision(histMain(row), histSub(row));
    if (!gaps.some((gap) => contains(gap, revision))) return;
    losses.push(`revision ${histMain(row)} of key ${JSON.stringify(Buffer.from(histUserKey(row)).toString())}`);
  });
  return losses;
}

function contains({ first, last, isRow }: Gap, key: Uint8Array): boolean {
  if (isRow) return equalBytes(first, key);
  return compareBytes(key, first) >= 0 && (last === undefined || compareBytes(key, last) < 0);
}
