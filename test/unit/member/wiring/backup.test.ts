/** Startup warnings about the backup destination. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeEach, expect, test } from 'vitest';
import type { BackedUpMember } from '#adapters/backup/member-log.ts';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { Scope } from '#server/scope.ts';
import { openBackup } from '#member/wiring/backup.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { lacks, LINUX, need } from '../../../support/needs.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { settle } from '../../../support/until.ts';

/** A separate file system on nearly every Linux system. */
const MEMORY_DISK = '/dev/shm';

let dir: string;
let warnings: string[];
const logger: RootLogger = {
  ...silentLogger,
  level: 'info',
  panic: () => {},
  fatal: () => {},
  child: () => logger,
  warn: (text) => void warnings.push(text),
};
const follower: BackedUpMember = {
  clusterId: 1n,
  isLeading: false,
  applied: () => ({ index: 1, term: 1, revision: 1 }),
  catchUp: () => Promise.resolve(),
  untilDurable: () => Promise.resolve(),
  readLog: () => ({ next: () => [] }),
  openSnapshot: () => Promise.reject(new Error('there is none')),
};

beforeEach(() => {
  dir = tempDir('backup-destination-');
  warnings = [];
});

/** Starts a member with its data in `dir`, and returns the warnings logged once the destination was checked. */
async function warningsFor(backupDir: string, expected = 0): Promise<string[]> {
  const command = parseCommandLine(
    [`--data-dir=${dir}`, `--backup-to=${pathToFileURL(backupDir).href}`],
    {},
    () => '',
    () => false,
  );
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  const clock = new ManualClock();
  const backup = await openBackup(command.config, {
    scope: new Scope(),
    clock,
    logger,
    registry: new MetricRegistry(),
  });
  const writer = backup?.makeWriter(follower);
  // The archive responds in request order.
  await backup?.list(new AbortController().signal).catch(() => []);
  await settle();
  await expect.poll(() => warnings.length).toBeGreaterThanOrEqual(expected);
  await writer?.stop();
  return warnings;
}

test('warns if the backup is on the same disk as the data, whether or not its folder exists yet', async () => {
  const warning = expect.stringContaining('is its volume mounted?') as string;
  const mountPoint = join(dir, 'mnt');
  mkdirSync(mountPoint);
  expect(await warningsFor(mountPoint, 1)).toEqual([warning]);
  expect(await warningsFor(join(mountPoint, 'prod'), 2)).toEqual([warning, warning]);
});

test('does not warn if the backup is on another disk', async (context) => {
  const isApart = (): boolean => existsSync(MEMORY_DISK) && statSync(MEMORY_DISK).dev !== statSync(dir).dev;
  context.skip(lacks(LINUX, need(`${MEMORY_DISK} on another device than TMPDIR`, isApart)));
  const other = mkdtempSync(join(MEMORY_DISK, 'backup-destination-'));
  try {
    expect(await warningsFor(other)).toEqual([]);
  } finally {
    rmSync(other, { recursive: true });
  }
});

test('does not warn about an inaccessible destination, which the backup writer reports', async () => {
  expect(await warningsFor(join(dir, 'no', 'such'))).toEqual([]);
});
