/** The files that a repair, a restore and a conversion keep. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { replaceDatabase, settleReplacement } from '#member/bootstrap/repair/damaged-files.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { clearMemberDir } from '#member/restore/clear-member-dir.ts';
import { writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DAMAGED_FILE, DATABASE_FILE, isAuxiliaryFile } from '#adapters/storage/database-files.ts';
import { DATABASE_DIR, DataDirectory } from './data-directory.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const [OLD, NEW] = [1, 2];

test.each(['kill', 'crash'] as const)(
  'replacing a database without hard links keeps the old file after a %s at any step',
  async (crash) => {
    const outcomes = new Set<string>();
    for (let step = 1, isComplete = false; !isComplete; step++) {
      const directory = new DataDirectory(step);
      const { files } = directory;
      const folder = { files, databaseDir: DATABASE_DIR };
      files.link = () => {
        throw Object.assign(new Error('no hard links'), { code: 'EPERM' });
      };
      writeFileAtomic(files, `${DATABASE_DIR}/${DATABASE_FILE}`, Uint8Array.of(OLD));
      files.faults.powerLossAtStep = files.steps + step;
      await directory.untilPowerLoss(() =>
        replaceDatabase(folder, true, async (target) => writeFileAtomic(files, target, Uint8Array.of(NEW))),
      );
      isComplete = !files.powerLost;
      files.faults.powerLossAtStep = undefined;
      files[crash]();
      settleReplacement(folder);
      const paths = [DATABASE_FILE, DAMAGED_FILE].map((name) => `${DATABASE_DIR}/${name}`);
      outcomes.add(paths.map((path) => (files.exists(path) ? files.bytesOf(path)[0] : 'none')).join());
    }
    expect([...outcomes].sort()).toEqual([`${OLD},none`, `${NEW},${OLD}`]);
  },
);

test('a restore at startup moves a renamed database folder aside instead of deleting it', () => {
  const dataDir = tempDir('quorate-clear-');
  mkdirSync(join(dataDir, 'member/snap.bak'), { recursive: true });
  writeFileSync(join(dataDir, 'member/snap.bak', DATABASE_FILE), 'data');
  clearMemberDir(dataDir, silentLogger);
  expect(existsSync(join(dataDir, 'member.before-restore/snap.bak', DATABASE_FILE))).toBe(true);
});

test("to-etcd removes quorate's own auxiliary files only", () => {
  const own = ['quorate-2.mdb-lock', 'quorate.mdb.tmp', 'incoming-7.v2.mdb.removed', 'taken.mdb', '3.snapshot.tmp'];
  const others = ['quorate-2.mdb.bak', 'incoming-7.db.saved', 'import.sh', 'copy.tmp', DAMAGED_FILE, DATABASE_FILE];
  expect([...own, ...others].filter(isAuxiliaryFile)).toEqual(own);
});
