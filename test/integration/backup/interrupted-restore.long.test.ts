/** A restore survives a second process on its directory, and a kill in any file operation. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { must } from '#core/base/assert.ts';
import { takeOuterLock } from '#member/bootstrap/directory/outer-lock.ts';
import { Scope } from '#server/scope.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { removeInterrupted, restoreAtStart } from '#member/restore/restore-at-start.ts';
import { completeRestore } from '#member/restore/restored-start.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { contentsOf } from '../../support/directory-contents.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { closeState, NO_METRICS, openState } from '../../unit/member/bootstrap/data-directory.ts';
import { config as configOf } from '../../unit/adapters/config/run.ts';
import { SoleMember, type Cleanups } from './sole-member.ts';

const OPERATIONS = [
  'mkdirSync',
  'openSync',
  'writeSync',
  'writeFileSync',
  'ftruncateSync',
  'fsyncSync',
  'renameSync',
  'rmSync',
  'unlinkSync',
] as const;

const cleanups: Cleanups = [];

afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

/** Its backup has a snapshot and a log. */
async function emptiedMember(): Promise<SoleMember> {
  const member = await SoleMember.start(cleanups, { hasWalDir: true });
  await member.destination.untilHolds(await member.put('first'));
  await member.putAndStop('precious');
  await member.loseVolume();
  return member;
}

/** Opens and closes the member's state in this process. `around` wraps the step `restore`. */
async function startHere(
  member: SoleMember,
  access = directoryAccess,
  around = (run: () => Promise<void>) => run(),
): Promise<object> {
  const config = configOf([
    ...member.restoreFlags,
    `--wal-dir=${member.volume}/wal`,
    `--restore-from=${member.destination.url}`,
  ]);
  const restore = (leave: () => Promise<void>): Promise<void> =>
    restoreAtStart(config, must(config.restoreFrom, 'flag'), access, silentLogger, leave);
  const state = await openState({
    scope: new Scope(),
    config,
    platform: {
      files: new NodeFileSystem(),
      openBackend: (path) => openDatabase({ path, noSync: true }),
      takeOuterLock,
    },
    restorer: { cleanUp: () => removeInterrupted(config), restore: (leave) => around(() => restore(leave)) },
    clock: new NodeClock(),
    logger: silentLogger,
    walMetrics: NO_METRICS,
    network: NO_PEERS,
  });
  await completeRestore(state);
  const { hardState, applied, store, directory } = state;
  const outcome = { hardState, applied, revision: store.currentRev, names: fs.readdirSync(member.dataDir) };
  await closeState(state);
  return { ...outcome, markers: directory.readMarkers() };
}

test('during a --restore-from restore, a second server on the directory waits and then serves it, and restore commands are refused', async () => {
  const member = await emptiedMember();
  const { server, destination, dataDir } = member;
  let second: Promise<void> | undefined;
  await startHere(member, {
    ...directoryAccess,
    saveReplayed: async (source, file) => {
      const before = contentsOf(dataDir);
      second = server.restart();
      await expect.poll(() => server.logTail(), { timeout: 60_000 }).toMatch(/; waiting until|ready to serve/);
      expect(contentsOf(dataDir)).toEqual(before);
      for (const command of [
        ['restore', `--from=${destination.url}`],
        ['snapshot', 'restore', import.meta.filename],
      ]) {
        expect((await runQuorate(...command, ...member.restoreFlags)).error).toContain('in use by another process');
      }
      expect(contentsOf(dataDir)).toEqual(before);
      return directoryAccess.saveReplayed(source, file);
    },
  });
  await must(second, 'second start');
  expect([await member.value(), server.logTail().includes('restoring them')]).toEqual(['precious', false]);
  expect(fs.readdirSync(dataDir)).toEqual(['member']);
});

/** Before each file operation of `run`, adds a copy of `volume` to `copies` if file names or sizes have changed. */
async function copyAtEachOperation(
  volume: string,
  copies: Map<string, string>,
  run: () => Promise<void>,
): Promise<void> {
  const copy = (): void => {
    const listing = fs
      .readdirSync(volume, { recursive: true, encoding: 'utf8' })
      // The next start removes that directory unread.
      .filter((name) => !name.includes('backup.tmp/'))
      .map((name) => `${name} ${fs.statSync(join(volume, name), { throwIfNoEntry: false })?.size}`)
      .join();
    if (copies.has(listing)) return;
    const path = `${volume}-${copies.size}`;
    copies.set(listing, path);
    execFileSync('cp', ['-a', volume, path]);
  };
  for (const name of OPERATIONS) {
    const original = fs[name] as (...args: unknown[]) => never;
    vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      copy();
      return original(...args);
    });
  }
  syncBuiltinESMExports();
  try {
    await run();
    copy();
  } finally {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  }
}

test('after a simulated kill at each file operation of --restore-from, the next start reaches the same state as without a kill', async () => {
  const member = await emptiedMember();
  const copies = new Map<string, string>();
  const expected = await startHere(member, directoryAccess, (run) => copyAtEachOperation(member.volume, copies, run));
  expect(expected).toMatchObject({ revision: 1_000_000_003, names: ['member'] });
  expect(copies.size).toBeGreaterThan(15);
  for (const [listing, path] of copies) {
    fs.rmSync(member.volume, { recursive: true });
    fs.renameSync(path, member.volume);
    expect(await startHere(member), listing).toEqual(expected);
  }
}, 240_000);
