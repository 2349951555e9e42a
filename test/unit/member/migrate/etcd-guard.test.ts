/** etcd must never start on a quorate directory: a guard file that etcd rejects exists before the WAL does. */
import { expect, describe, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { guardBytes, isGuard } from '#adapters/storage/bbolt/guard.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';
import {
  DATABASE_DIR,
  DATA_DIR,
  DataDirectory,
  WAL_DIR,
  closeState,
  confStateOf,
  uint64,
} from '../bootstrap/data-directory.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';

const GUARD = `${DATABASE_DIR}/db`;

/** The database that etcd 3.5 creates before it opens the WAL, with or without buckets. */
function etcdDatabase(buckets: readonly string[]): Uint8Array {
  const files = new MemoryFileSystem();
  const writer = new DatabaseWriter(files.open('/db', 'create'));
  for (const name of buckets) {
    writer.beginBucket(name);
    writer.endBucket();
  }
  writer.finish();
  return files.bytesOf('/db');
}

/** A database of etcd that has applied this entry. */
function appliedUpTo(index: number, term: number): Uint8Array {
  const files = new MemoryFileSystem();
  const writer = new DatabaseWriter(files.open('/db', 'create'));
  writer.beginBucket('meta');
  writer.add(utf8Encode('consistent_index'), uint64(index));
  writer.add(utf8Encode('term'), uint64(term));
  writer.endBucket();
  writer.finish();
  return files.bytesOf('/db');
}

/** A directory of the first release, which wrote no guard. */
async function ofFirstRelease(beside?: Uint8Array, seed = 1): Promise<DataDirectory> {
  const directory = new DataDirectory(seed);
  await directory.writeLog({ term: 2, vote: 1n, commit: 3 }, [1, 1, 2]);
  await directory.writeDatabase(2, 1, confStateOf(1n));
  if (beside === undefined) return directory;
  const file = directory.files.open(GUARD, 'create');
  file.writeDurable(beside, 0);
  file.close();
  directory.files.syncDir(DATABASE_DIR);
  return directory;
}

const bytesOfLog = ({ files }: DataDirectory): string[] =>
  files.list(WAL_DIR).map((name) => `${name} ${Buffer.from(files.bytesOf(`${WAL_DIR}/${name}`)).toString('base64')}`);

test('the guard file contains instructions for the operator', () => {
  const text = Buffer.from(guardBytes()).toString('latin1');
  expect(text).toMatch(/belongs to quorate[^]*DO NOT DELETE[^]*quorate to-etcd --data-dir/);
});

describe('the guard file is durable before the WAL changes, after a power loss at any step', () => {
  test.each([
    ['a new directory', () => Promise.resolve(new DataDirectory())],
    ['a directory of the first release', () => ofFirstRelease()],
    ['a directory in which etcd left an empty database', () => ofFirstRelease(etcdDatabase(['key', 'meta']))],
    ['a directory in which etcd left a zero-length file', () => ofFirstRelease(new Uint8Array(0))],
  ])('%s', async (_name, make) => {
    let crashes = 0;
    for (let step = 1, wasLost = true; wasLost; step++) {
      const directory = await make();
      const { files } = directory;
      const log = bytesOfLog(directory);
      files.faults.powerLossAtStep = files.steps + step;
      await directory.untilPowerLoss(() => directory.open());
      wasLost = files.powerLost;
      if (!wasLost) break;
      crashes++;
      files.crash();
      const isGuarded = files.exists(GUARD) && isGuard(files, GUARD);
      if (!isGuarded) expect(bytesOfLog(directory), `step ${step}`).toEqual(log);
      const state = await directory.open();
      expect(isGuard(files, GUARD)).toBe(true);
      await closeState(state);
    }
    expect(crashes).toBeGreaterThan(5);
  });
});

test.for([
  ['a restored database', appliedUpTo(1, 1)],
  ['a snapshot at the same index', appliedUpTo(2, 1)],
  ['a snapshot of another term', appliedUpTo(3, 5)],
  ['a snapshot beyond the log', appliedUpTo(40, 2)],
  ['a file that is no database', utf8Encode('x'.repeat(9000))],
] as const)("%s that was copied beside quorate's database is refused, and stays", async ([, copied]) => {
  const directory = await ofFirstRelease(copied);
  const log = bytesOfLog(directory);
  await expect(directory.open()).rejects.toThrow('quorate snapshot restore');
  expect([Buffer.compare(directory.files.bytesOf(GUARD), copied), bytesOfLog(directory)]).toEqual([0, log]);
  directory.files.remove(GUARD);
  await closeState(await directory.open());
});

test("the database of an etcd that has run on the WAL is set aside and quorate's is used, after a power loss at any step", async () => {
  const theirs = appliedUpTo(3, 2);
  for (let step = 1, wasLost = true; wasLost; step++) {
    const directory = await ofFirstRelease(theirs, step);
    const { files } = directory;
    files.faults.powerLossAtStep = files.steps + step;
    await directory.untilPowerLoss(() => directory.open());
    wasLost = files.powerLost;
    if (!wasLost) break;
    files.crash();
    const state = await directory.open();
    expect([state.applied.index, state.entries.at(-1)?.index]).toEqual([2, 3]);
    expect(isGuard(files, GUARD)).toBe(true);
    const kept = files.bytesOf(`${DATA_DIR}/member/etcd-original/member/snap/db`);
    expect(Buffer.compare(kept, theirs), `step ${step}`).toBe(0);
    expect(files.list(DATABASE_DIR).sort()).toEqual(['db', DATABASE_FILE, FORMAT_1_FILE]);
    await closeState(state);
  }
});

test("if quorate's database is missing, the guard file is not migrated as an etcd database, and the member reopens its log", async () => {
  const directory = new DataDirectory();
  const first = await directory.open();
  await closeState(first);
  directory.files.remove(`${DATABASE_DIR}/${DATABASE_FILE}`);
  const again = await directory.open();
  expect(again.memberId).toBe(first.memberId);
  expect(again.entries).toEqual(first.entries);
  await closeState(again);
});
