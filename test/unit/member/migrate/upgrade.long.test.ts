/** The steps of the upgrade from storage format 1, on a file system that loses unsynced changes. The conversion is a stub. */
import { describe, expect, test } from 'vitest';
import { must } from '#core/base/assert.ts';
import type { Platform } from '#member/bootstrap/member-state.ts';
import { checkIdentity } from '#member/migrate/foreign-data.ts';
import { hasFormatGuard } from '#member/migrate/format-guard.ts';
import { importHere } from '#member/migrate/import-database.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { commitIncoming, storeIncoming } from '#member/snapshot/incoming-snapshot.ts';
import { writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import {
  DATABASE_FILE,
  FORMAT_1_FILE,
  FORMAT_1_SNAPSHOT_METADATA,
  SNAPSHOT_METADATA,
} from '#adapters/storage/database-files.ts';
import {
  DATABASE_DIR,
  DataDirectory,
  WAL_DIR,
  closeState,
  confStateOf,
  inPieces,
  leaderSnapshot,
} from '../bootstrap/data-directory.ts';
import { WalBytes } from '../../adapters/storage/wal/wal-bytes.ts';

const pathOf = (name: string): string => `${DATABASE_DIR}/${name}`;

class Format1Directory extends DataDirectory {
  freeBytes = Infinity;

  override get platform(): Platform {
    const { files } = this;
    const { openBackend } = super.platform;
    const importBbolt = importHere(files, (path) => openBackend(path, false));
    return {
      ...super.platform,
      volume: () => ({ freeBytes: this.freeBytes, totalBytes: Infinity }),
      importDatabase: async (options) => {
        if (options.format !== 1) return importBbolt(options);
        const file = files.open(options.target, 'create');
        // An unfinished file names no database, so a start that uses it fails.
        file.writeDurable(new Uint8Array([0xff]), 0);
        file.writeDurable(files.bytesOf(options.source), 0);
        file.close();
      },
    };
  }

  contents(): [string, Uint8Array][] {
    return [DATABASE_DIR, WAL_DIR].flatMap((dir) =>
      this.files
        .list(dir)
        .sort()
        .map((name): [string, Uint8Array] => [name, this.files.bytesOf(`${dir}/${name}`)]),
    );
  }
}

/** The database is at index 3, and the WAL at 5. A stored snapshot is at 10. */
async function prepared({ seed = 1, hasSnapshot = false, memberId = 0n } = {}): Promise<Format1Directory> {
  const directory = new Format1Directory(seed);
  const { files } = directory;
  await directory.writeLog({ term: 1, vote: 1n, commit: 5 }, [1, 1, 1, 1, 1]);
  await directory.writeDatabase(3, 1, confStateOf(1n, 2n));
  if (memberId !== 0n) {
    const backend = directory.platform.openBackend(pathOf(DATABASE_FILE), false);
    const buffer = new WriteBuffer(backend);
    checkIdentity(buffer, { memberId, clusterId: 9n }, '', '');
    await new Promise((resolve) => backend.commit(must(buffer.beginFlush(), 'batch'), resolve));
    buffer.endFlush();
    buffer.close();
    backend.close();
  }
  files.rename(pathOf(DATABASE_FILE), pathOf(FORMAT_1_FILE));
  if (hasSnapshot) {
    const { metadata, database } = leaderSnapshot({ index: 10, term: 2, confState: confStateOf(1n, 2n) });
    await storeIncoming(files, DATABASE_DIR, metadata, inPieces(database, 4096));
    commitIncoming(files, DATABASE_DIR, metadata);
    files.rename(pathOf(SNAPSHOT_METADATA), pathOf(FORMAT_1_SNAPSHOT_METADATA));
    writeFileAtomic(files, pathOf('taken.mdb'), new Uint8Array(1));
  }
  files.syncDir(DATABASE_DIR);
  return directory;
}

async function expectUpgraded(directory: DataDirectory, hasSnapshot = false, label = ''): Promise<void> {
  const state = await directory.open();
  expect([state.applied.index, state.awaited?.index], label).toEqual([3, hasSnapshot ? 10 : undefined]);
  expect(state.hardState.commit, label).toBe(hasSnapshot ? 10 : 5);
  await closeState(state);
  const snapshot = hasSnapshot ? ['incoming-10.db', SNAPSHOT_METADATA] : [];
  expect(directory.files.list(DATABASE_DIR).sort(), label).toEqual(['db', ...snapshot, DATABASE_FILE, FORMAT_1_FILE]);
  expect(hasFormatGuard(directory.files, DATABASE_DIR), label).toBe(true);
}

describe.each([false, true])('with a stored snapshot: %s', (hasSnapshot) => {
  test.each(['power loss', 'kill'] as const)('the upgrade survives a %s at any step', async (how) => {
    const outcomes = new Set<boolean>();
    for (let step = 1, wasLost = true; wasLost; step++) {
      for (const seed of how === 'kill' ? [1] : [1, 2, 3, 4]) {
        const label = `step ${step}, seed ${seed}`;
        const directory = await prepared({ seed, hasSnapshot });
        const { files } = directory;
        const before = directory.contents();
        files.faults.powerLossAtStep = files.steps + step;
        await directory.untilPowerLoss(() => directory.open());
        wasLost = files.powerLost;
        if (!wasLost) break;
        if (how === 'kill') files.kill();
        else files.crash();
        const isGuarded = hasFormatGuard(files, DATABASE_DIR);
        outcomes.add(isGuarded);
        if (!isGuarded) {
          // An earlier release finds all its files, and may write.
          const isOld = ([name]: [string, Uint8Array]): boolean => before.some(([old]) => old === name);
          expect(directory.contents().filter(isOld), label).toEqual(before);
          expect(files.exists(pathOf(DATABASE_FILE)), label).toBe(false);
        }
        await expectUpgraded(directory, hasSnapshot, label);
      }
    }
    expect(outcomes).toEqual(new Set([false, true]));
  });
});

test('after a power loss during the first start, the database never exists without the guard against earlier releases', async () => {
  let databases = 0;
  for (let step = 1; databases < 5; step++) {
    const directory = new DataDirectory(step);
    const { files } = directory;
    files.faults.powerLossAtStep = files.steps + step;
    await directory.untilPowerLoss(() => directory.open());
    files.crash();
    if (!files.exists(pathOf(DATABASE_FILE))) continue;
    databases++;
    expect(hasFormatGuard(files, DATABASE_DIR), `step ${step}`).toBe(true);
  }
});

describe('a refused upgrade leaves the directory unchanged', () => {
  async function expectRefused(directory: Format1Directory, reason: RegExp, flags: string[] = []): Promise<void> {
    const before = directory.contents();
    await expect(directory.open(flags)).rejects.toThrow(reason);
    expect(directory.contents()).toEqual(before);
  }

  test('too little free space', async () => {
    const directory = await prepared({ hasSnapshot: true });
    directory.freeBytes = 0;
    await expectRefused(directory, /not enough free space .* it needs 1 bytes, and 0 are free/);
    directory.freeBytes = 1;
    await expectUpgraded(directory, true);
  });

  test.each([0, 100])('the volume fills up after %i bytes', async (afterBytes) => {
    const directory = await prepared();
    directory.files.faults.write = { code: 'ENOSPC', afterBytes };
    await expectRefused(directory, /not enough free space .* filled up/);
    directory.files.faults.write = undefined;
    await expectUpgraded(directory);
  });

  test('a missing WAL', async () => {
    const directory = await prepared();
    await expectRefused(directory, /its WAL in \/elsewhere is not/, ['--wal-dir=/elsewhere']);
  });

  test("another member's WAL", async () => {
    const directory = await prepared({ memberId: 2n });
    await expectRefused(directory, /is that of member 2 of cluster 9, the WAL in .* is that of member 1 of cluster 9/);
  });

  test('a database of each format', async () => {
    const directory = await prepared();
    await directory.writeDatabase(5, 1, confStateOf(1n, 2n));
    await expectRefused(directory, /found both quorate\.mdb .* and quorate-2\.mdb/);
  });
});

test('a start that fails on a mismatched WAL after the format upgrade keeps the upgrade, and succeeds with the right WAL', async () => {
  const directory = await prepared();
  const { files } = directory;
  const path = `${WAL_DIR}/${files.list(WAL_DIR)[0]}`;
  const original = files.bytesOf(path).slice();
  writeFileAtomic(files, path, new WalBytes().head().mark(0, 0).bytes);
  await expect(directory.open()).rejects.toThrow('does not fit the database');
  expect(hasFormatGuard(files, DATABASE_DIR)).toBe(true);
  writeFileAtomic(files, path, original);
  await expectUpgraded(directory);
});
