/** This version checks, restores and continues the backups that each release wrote (test/releases/record-backups.ts). */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { unpack } from '../../releases/archive.ts';
import { archiveOf, FORMER_KEY, keptBackups, KEY, type KeptBackup } from '../../releases/kept-backups.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { digestOf } from '../../support/everything-digest.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { RECORDED_RELEASES, PREVIOUS } from '../../support/released-quorate.ts';
import { readEverything } from '../../support/rich-data.ts';
import { IS_FULL_LENGTH } from '../../support/test-length.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';

vi.setConfig({ testTimeout: 120_000 });

/** 0.1.0 wrote no backups. */
const releases = RECORDED_RELEASES.slice(1);

withBundleForFile();

async function unpacked(archive: string, { isEncrypted }: KeptBackup): Promise<BackupDestination> {
  const keyFlags = isEncrypted ? [KEY, FORMER_KEY, 'none'].map((key) => `--key-file=${key}`) : [];
  const destination = await BackupDestination.make({ keyFlags });
  onTestFinished(() => destination.remove());
  unpack(archive, destination.dir);
  return destination;
}

/** The command fails unless the backup is sound. */
async function expectSound(destination: BackupDestination): Promise<void> {
  expect(new Set((await destination.lines('--check')).map(({ state }) => state))).toEqual(new Set(['ok']));
}

/** A member on `dataDir` must serve the recorded data, and its next write must become the backup's newest state. */
async function expectContinued(destination: BackupDestination, kept: KeptBackup, dataDir: string): Promise<void> {
  const flags = [`--backup-to=${destination.url}`, `--restore-from=${destination.url}`, '--backup-interval=100ms'];
  const server = await startQuorate({
    dataDir,
    flags: kept.isEncrypted ? [...flags, `--backup-key-file=${KEY}`] : flags,
  });
  const client = new RawClient(server.endpoint);
  try {
    expect(digestOf(await readEverything(client))).toEqual(kept.everything);
    // Unlike a put, a delete passes a recorded NOSPACE alarm.
    const { revision } = (await client.deleteRange({ key: 'k0' })).header;
    await destination.untilHolds(revision);
    const { hash } = await client.hashKv(revision);
    expect(await hashOfDirectory(await destination.restore('--exact'))).toMatchObject({ hash });
    await expectSound(destination);
  } finally {
    client.close();
    await server.stop();
  }
}

const recorded = releases.flatMap((release) =>
  Object.entries(keptBackups(release)).map(([name, kept]) => ({ release, name, kept })),
);
/** The upgrade also checks and restores a backup, so a short run needs only that of the older releases. */
const examined = recorded.filter(({ release, kept }) => IS_FULL_LENGTH || release === PREVIOUS || !kept.hasData);

test.each(releases)('backups of release %s are recorded', (release) =>
  expect(Object.keys(keptBackups(release))).toEqual(expect.arrayContaining(['restored', 'rekeyed'])),
);

test.each(recorded.filter(({ kept }) => kept.hasData))(
  'a member of $release continues its $name backup after an upgrade',
  async ({ release, name, kept }) => {
    const destination = await unpacked(archiveOf(release, name), kept);
    await expectContinued(destination, kept, join(destination.dir, 'data'));
  },
);

describe.each(examined)('the $name backup of $release', ({ release, name, kept }) => {
  test('passes the check, and every generation is restored', async () => {
    const destination = await unpacked(archiveOf(release, name), kept);
    await expectSound(destination);
    const lastOfEach = new Map(kept.points.map((point) => [point.generation ?? point.revision, point]));
    for (const { generation, revision, hash } of lastOfEach.values()) {
      const flags = [`--at-revision=${revision}`, ...(generation === undefined ? [] : [`--generation=${generation}`])];
      const dataDir = await destination.restore('--exact', ...flags);
      expect(await hashOfDirectory(dataDir), flags.join(' ')).toMatchObject({ hash });
      await rm(dataDir, { recursive: true });
    }
  });

  test('is restored with all its data, and continued', async () => {
    const destination = await unpacked(archiveOf(release, name), kept);
    await expectContinued(destination, kept, await destination.restore('--exact'));
  });
});
