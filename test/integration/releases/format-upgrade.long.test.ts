/** The upgrade from storage format 1, on directories that the releases with that format have written. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { getUint64BE } from '#core/base/bytes.ts';
import { encodeSnapshotMetadata } from '#core/gen/raftpb.ts';
import { readFormat1Table } from '#member/migrate/format-1-file.ts';
import { formatGuardBytes, hasFormatGuard } from '#member/migrate/format-guard.ts';
import { importHere } from '#member/migrate/import-database.ts';
import { upgradeDirectory } from '#member/migrate/upgrade.ts';
import { APPLIED } from '#core/mvcc/meta.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { decodeConfState } from '#server/raft/conf-state.ts';
import {
  DATABASE_FILE,
  FORMAT_1_FILE,
  FORMAT_1_SNAPSHOT_METADATA,
  UPGRADE_FILE,
} from '#adapters/storage/database-files.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { STATES, unpack } from '../../releases/archive.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { contentsOf } from '../../support/directory-contents.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { config } from '../../unit/adapters/config/run.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 180_000 });

const files = new NodeFileSystem();
const snapOf = (dataDir: string): string => join(dataDir, 'member/snap');
let root: string;

withBundleForFile();
beforeAll(() => void (root = mkdtempSync(join(tmpdir(), 'format-upgrade-'))));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function copyOf(dataDir: string): string {
  const copy = mkdtempSync(join(root, 'copy-'));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  execFileSync('cp', ['-a', `${dataDir}/.`, copy]);
  return copy;
}

/** Runs a server that puts one key and then gets the signal. Returns all its keys. */
async function put(dataDir: string, key: string, signal: NodeJS.Signals): Promise<string[]> {
  const server = await startQuorate({ dataDir, flags: ['--election-timeout=250', '--heartbeat-interval=50'] });
  const client = new RawClient(server.endpoint);
  try {
    await client.put({ key, value: 'value' });
    return (await client.range({ key: '\0', range_end: '\0' })).kvs.map((kv) => Buffer.from(kv.key).toString());
  } finally {
    client.close();
    server.signal(signal);
    await server.exited();
  }
}

async function expectRefused(dataDir: string, reason: RegExp): Promise<void> {
  const before = contentsOf(dataDir);
  await expect(put(dataDir, 'never', 'SIGKILL')).rejects.toThrow(reason);
  expect(contentsOf(dataDir)).toEqual(before);
}

/** Upgrades a copy, and returns one directory for each set of files that a kill could leave behind. */
async function interruptedUpgrades(original: string): Promise<string[]> {
  const dataDir = copyOf(original);
  const dir = snapOf(dataDir);
  const states = new Map<string, string>();
  const record = (): void => {
    const names = readdirSync(dir).filter((name) => !name.endsWith('-lock'));
    const state = `${names.sort().join()} ${hasFormatGuard(files, dir)}`;
    if (!states.has(state)) states.set(state, copyOf(dataDir));
  };
  const recording = new (class extends NodeFileSystem {
    override rename(from: string, to: string): void {
      record();
      super.rename(from, to);
      record();
    }
  })();
  const openBackend = (path: string): ReturnType<typeof openDatabase> => {
    const backend = openDatabase({ path, noSync: true });
    // The first call leaves an empty database.
    record();
    return backend;
  };
  await upgradeDirectory({
    config: config([`--data-dir=${dataDir}`]),
    files: recording,
    dir,
    openBackend,
    importDatabase: importHere(files, openBackend),
    statVolume: () => undefined,
    logger: silentLogger,
    monotonicMs: () => 0,
  });
  return [...states.values()];
}

/** Stores the database of `later` in `dataDir`, as 0.2.0 does with an image from its leader. */
function storeImage(dataDir: string, later: string): void {
  const image = join(snapOf(later), FORMAT_1_FILE);
  const meta = readFormat1Table(image, 'meta');
  const numberOf = (name: string): number => getUint64BE(meta.get(name) as Uint8Array, 0);
  const [index, term] = [numberOf(APPLIED.index), numberOf(APPLIED.term)];
  const metadata = encodeSnapshotMetadata({ index, term, confState: decodeConfState(meta.get(APPLIED.confState)) });
  for (const name of [`incoming-${index}.mdb`, 'taken.mdb']) copyFileSync(image, join(snapOf(dataDir), name));
  writeFileSync(join(snapOf(dataDir), FORMAT_1_SNAPSHOT_METADATA), metadata);
}

function expectOnlyFormat2(dataDir: string): void {
  const names = readdirSync(snapOf(dataDir)).filter((name) => !name.endsWith('.removed'));
  expect(names.sort()).toEqual(['db', DATABASE_FILE, `${DATABASE_FILE}-lock`, FORMAT_1_FILE]);
  expect(readFileSync(join(snapOf(dataDir), FORMAT_1_FILE)).equals(formatGuardBytes())).toBe(true);
}

test("a new directory has the guard, which a release with format 1 takes for LMDB's version 2570", async () => {
  const dataDir = join(root, 'new');
  await put(dataDir, 'a', 'SIGKILL');
  const magicAndVersion = readFileSync(join(snapOf(dataDir), FORMAT_1_FILE)).subarray(24, 32);
  expect(magicAndVersion.toString('hex')).toBe('dec0efbe0a0a0a0a');
});

describe.each(['0.1.0', '0.2.0'])('the storage format upgrade from release %s', (release) => {
  /** Key `a` is in the database, and `b` only in the WAL. */
  let original: string;
  /** `original` after the release has also put `c`. */
  let later: string;
  /** A snapshot of `original` in etcd's layout, before and after the release has imported it. */
  let restored: string;
  let imported: string;

  beforeAll(() => {
    const dir = mkdtempSync(join(root, release));
    unpack(join(STATES, `${release}-format-1.tar.gz`), dir);
    [original, later] = [join(dir, 'original'), join(dir, 'later')];
    [restored, imported] = [join(dir, 'restored'), join(dir, 'imported')];
  });

  test('a converted copy that fails verification does not replace the database', async () => {
    const dataDir = copyOf(original);
    const before = contentsOf(dataDir);
    const openBackend = (path: string): ReturnType<typeof openDatabase> => openDatabase({ path, noSync: true });
    const upgrade = upgradeDirectory({
      config: config([`--data-dir=${dataDir}`]),
      files,
      dir: snapOf(dataDir),
      openBackend,
      importDatabase: importHere(files, openBackend),
      verifier: { verifyFile: () => Promise.resolve({ file: 'database', fault: 'a flipped bit' }) },
      statVolume: () => undefined,
      logger: silentLogger,
      monotonicMs: () => 0,
    });
    await expect(upgrade).rejects.toThrow('failed its verification: a flipped bit');
    expect(contentsOf(dataDir)).toEqual(before);
  });

  test('after an interruption at any step, the next upgrade loses no write, also if the old release has run meanwhile', async () => {
    const guarded: boolean[] = [];
    for (const dataDir of await interruptedUpgrades(original)) {
      const isGuarded = hasFormatGuard(files, snapOf(dataDir));
      guarded.push(isGuarded);
      if (!isGuarded) cpSync(later, dataDir, { recursive: true });
      expect(await put(dataDir, 'd', 'SIGKILL')).toEqual(isGuarded ? ['a', 'b', 'd'] : ['a', 'b', 'c', 'd']);
      expectOnlyFormat2(dataDir);
    }
    expect(guarded).toEqual([false, false, true, true]);
  });

  test('a received format 1 snapshot that awaits installation is installed after the upgrade', async () => {
    const dataDir = copyOf(original);
    storeImage(dataDir, later);
    const inspected: unknown = JSON.parse(await quorateOutput('inspect', '-w', 'json', dataDir));
    expect(inspected).toMatchObject({ directories: [{ revision: 4 }] });
    const upgraded = (await interruptedUpgrades(dataDir)).at(-1) as string;
    expect(hasFormatGuard(files, snapOf(upgraded))).toBe(true);
    for (const each of [dataDir, upgraded]) {
      expect(await put(each, 'd', 'SIGTERM')).toEqual(['a', 'b', 'c', 'd']);
      expectOnlyFormat2(each);
    }
  });

  test.each([
    ['before', 'import.mdb'],
    ['after', FORMAT_1_FILE],
  ])(
    "an import of etcd's data that the old release abandoned %s its commit point is completed",
    async (_, database) => {
      const dataDir = copyOf(restored);
      // The WAL must reach the index of the imported database.
      if (database === FORMAT_1_FILE)
        cpSync(join(imported, 'member/wal'), join(dataDir, 'member/wal'), { recursive: true });
      copyFileSync(join(snapOf(imported), FORMAT_1_FILE), join(snapOf(dataDir), database));
      writeFileSync(join(snapOf(dataDir), 'import.aside'), 'etcd-original');
      const etcds = readFileSync(join(snapOf(dataDir), 'db'));
      expect(await put(dataDir, 'c', 'SIGKILL')).toEqual(['a', 'b', 'c']);
      expectOnlyFormat2(dataDir);
      expect(readFileSync(join(dataDir, 'member/etcd-original/member/snap/db')).equals(etcds)).toBe(true);
    },
  );

  test('`inspect` reads a directory before the upgrade and after an interrupted one, predicts the upgrade, and changes nothing', async () => {
    const states = await interruptedUpgrades(original);
    for (const dataDir of [original, ...states.filter((each) => files.exists(join(snapOf(each), UPGRADE_FILE)))]) {
      const before = contentsOf(dataDir);
      const inspected: unknown = JSON.parse(await quorateOutput('inspect', '-w', 'json', dataDir));
      expect(inspected).toMatchObject({ directories: [{ revision: 3, nextStart: { step: 'upgrade' } }] });
      expect(new DataDirectory(files, { dataDir }).inspect().database).toBeDefined();
      expect(contentsOf(dataDir)).toEqual(before);
    }
  });

  test('a damaged row in the old database makes the start fail, and the directory is unchanged', async () => {
    const dataDir = copyOf(original);
    const path = join(snapOf(dataDir), FORMAT_1_FILE);
    const [intact, damaged] = [2, 1].map((main) => Buffer.from(encodeRevision(main, 0)).toString('latin1'));
    writeFileSync(path, readFileSync(path, 'latin1').replaceAll(intact as string, damaged as string), 'latin1');
    await expectRefused(dataDir, /quorate\.mdb is damaged: .*revision 1/);
  });
});
