/** What a restore reads when objects are damaged or missing, and what it reports. */
import { randomBytes } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import type { Target } from '#adapters/backup/target.ts';
import { restoreBackup, type Restored } from '#member/restore/restore-backup.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { until } from '../../support/until.ts';
import { hashOfDirectory } from './backup-destination.ts';
import { SoleMember, flipBit, type Cleanups } from './sole-member.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

const PEER_URL = 'http://127.0.0.1:2380';
/** Together more log than the writer allows between two snapshots. */
const FILLER = { puts: 18, bytes: 1024 * 1024 };

const cleanups: Cleanups = [];
let member: SoleMember;
let lastRevision: number;
let restores = 0;

beforeAll(async () => {
  member = await SoleMember.start(cleanups);
  await member.untilLogged('wrote a snapshot');
  for (const value of ['a', 'b']) await member.destination.untilHolds(await member.put(value));
  for (let i = 0; i < FILLER.puts; i++) await member.put(noise(FILLER.bytes));
  await until('a second snapshot', async () => (await member.objects('snapshot')).length === 2, 60_000);
  await member.destination.untilHolds(await member.put('c'));
  lastRevision = await member.put('d');
  await member.stop();
});

afterAll(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

function noise(bytes: number): string {
  return randomBytes(bytes).toString('base64');
}

async function restore(target: Target): Promise<Restored & { hash: number }> {
  const dataDir = join(member.destination.dir, `result${++restores}`);
  const restored = await restoreBackup({
    store: await openObjectStore(member.destination.url),
    key: undefined,
    target,
    exact: true,
    access: directoryAccess,
    dataDir,
    walDir: '',
    name: 'n',
    initialCluster: [{ name: 'n', peerURLs: [PEER_URL] }],
    initialClusterToken: 'token',
    advertisePeerURLs: [PEER_URL],
  });
  return { ...restored, hash: (await hashOfDirectory(dataDir)).hash };
}

/** Runs `body` with the objects altered, and repairs them. */
async function whileAltered(
  paths: readonly (string | undefined)[],
  alter: (path: string) => Promise<void>,
  body: () => Promise<void>,
): Promise<void> {
  const originals = await Promise.all(paths.map(async (path = '') => ({ path, bytes: await readFile(path) })));
  try {
    for (const { path } of originals) await alter(path);
    await body();
  } finally {
    for (const { path, bytes } of originals) await writeFile(path, bytes);
  }
}

test('if the newest snapshot is damaged, restore falls back to the older snapshot and the log, and reports it', async () => {
  const intact = await restore({});
  expect(intact).toMatchObject({ revision: lastRevision, warnings: [] });
  await whileAltered([(await member.objects('snapshot'))[1]], flipBit, async () => {
    const { warnings, ...state } = await restore({});
    expect({ ...state, warnings: [] }).toEqual(intact);
    expect(warnings).toEqual([expect.stringMatching(/^snapshot-\S+: damaged.*restored from \S+snapshot-\S+ instead/)]);
  });
});

test('if the newest snapshot and an earlier log object are both damaged, restore fails and names the revision still restorable', async () => {
  const [snapshots, logs] = [await member.objects('snapshot'), await member.objects('log')];
  await whileAltered([snapshots[1], logs[1]], flipBit, async () => {
    await expect(restore({})).rejects.toThrow(/no other objects reach revision \d+: .* --at-revision=2$/);
    expect(await restore({ revision: 2 })).toMatchObject({ revision: 2, warnings: [] });
  });
});

test('restore fails on a gap before the newest log object, and names the revision that remains', async () => {
  await whileAltered([(await member.objects('log')).at(-2)], rm, async () => {
    const problem = new RegExp(`up to revision ${lastRevision}, but a gap.* --at-revision=(\\d+)$`);
    const revision = Number(problem.exec(await restore({}).then(String, String))?.[1]);
    expect(revision).toBeLessThan(lastRevision);
    expect(await restore({ revision })).toMatchObject({ revision });
  });
});

test('restore fails if the requested time lies in a gap', async () => {
  const { timeMs } = await restore({});
  await whileAltered([(await member.objects('log')).at(-2)], rm, async () => {
    await expect(restore({ timeMs: timeMs - 1 })).rejects.toThrow('has a gap after revision');
  });
});

test('`backups --check` names an earlier gap, and passes', async () => {
  await whileAltered([(await member.objects('log'))[1]], rm, async () => {
    const { exitCode, error } = await runQuorate('backups', member.destination.url, '--check');
    expect([exitCode, error]).toEqual([0, expect.stringMatching(/has a gap: revisions \d+ to \d+ cannot be restored/)]);
  });
});

test('restore reports the time of the state that it reached, not the requested time', async () => {
  const store = await openObjectStore(member.destination.url);
  const [generation] = await listBackup({ store, signal: new AbortController().signal });
  const [a = 0, b = 0] = [2, 3].map(
    (revision) => generation?.logs.find(({ end }) => end.revision === revision)?.end.timeMs,
  );
  expect(b - 1).toBeGreaterThan(a);
  expect(await restore({ timeMs: b - 1 })).toMatchObject({ revision: 2, timeMs: a });
  expect(await restore({ revision: 3 })).toMatchObject({ revision: 3, timeMs: b });
});
