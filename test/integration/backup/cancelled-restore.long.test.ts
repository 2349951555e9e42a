/** An aborted restore leaves the directory empty for the next start. */
import { readdirSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { must } from '#core/base/assert.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';
import { checkBackupUnused } from '#member/restore/bootstrap-guard.ts';
import { restoreAtStart } from '#member/restore/restore-at-start.ts';
import { config as configOf } from '../../unit/adapters/config/run.ts';
import { SoleMember, type Cleanups } from './sole-member.ts';

const cleanups: Cleanups = [];

afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

test('an abort ends the listing, the replay and the writing of a restore, and permits no bootstrap', async () => {
  const member = await SoleMember.start(cleanups, {});
  await member.destination.untilHolds(await member.put('first'));
  await member.putAndStop('precious');
  await member.loseVolume();
  const { dataDir, destination } = member;
  const config = configOf([...member.restoreFlags, `--restore-from=${destination.url}`]);
  const reason = new Error('cancelled');
  const restore = (access: DirectoryAccess, signal: AbortSignal): Promise<void> =>
    restoreAtStart(config, must(config.restoreFrom, 'flag'), access, silentLogger, () => Promise.resolve(), signal);

  await expect(restore(directoryAccess, AbortSignal.abort(reason))).rejects.toThrow('cannot be listed: cancelled');
  for (const when of ['before the replay', 'after the replay']) {
    const aborter = new AbortController();
    const saveReplayed: DirectoryAccess['saveReplayed'] = async (source, file) => {
      if (when === 'before the replay') aborter.abort(reason);
      const revision = await directoryAccess.saveReplayed(source, file);
      expect(when).toBe('after the replay');
      aborter.abort(reason);
      return revision;
    };
    await expect(restore({ ...directoryAccess, saveReplayed }, aborter.signal), when).rejects.toBe(reason);
    expect(readdirSync(dataDir), when).toEqual([]);
  }

  const cluster = { id: 1n, hasPeers: false, isRunning: () => Promise.resolve(false) };
  const backup = { dataDir, url: destination.url, logger: silentLogger };
  await expect(checkBackupUnused(backup, cluster, AbortSignal.abort(reason))).rejects.toBe(reason);
});
