import { expect, test, vi } from 'vitest';
import type { Generation } from '#adapters/backup/catalog.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { LocalMember } from '#member/wiring/local-member.ts';
import { StaleDataCheck } from '#member/wiring/stale-data-check.ts';
import { config } from '../../adapters/config/run.ts';
import { closeState, confStateOf, DATA_DIR, DataDirectory } from '../bootstrap/data-directory.ts';

test('a sole member with a backup starts although the marker backup-history stays unreadable', async () => {
  const directory = new DataDirectory();
  await directory.writeLog({ term: 2, vote: 1n, commit: 2 }, [2, 2]);
  await directory.writeDatabase(2, 2, confStateOf(1n));
  const state = await directory.open();
  state.directory.write('backupHistory', { began: 'empty' });
  const { files } = directory;
  const sizeOf = files.sizeOf.bind(files);
  vi.spyOn(files, 'sizeOf').mockImplementation((path) => {
    if (path.endsWith('backup-history')) throw Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'stat' });
    return sizeOf(path);
  });
  const check = new StaleDataCheck({
    config: config([`--data-dir=${DATA_DIR}`, '--backup-to=file:///backup']),
    files,
    logger: silentLogger,
    onFatal: () => {},
  });
  const name = { number: 1, tag: '00000000', key: 'plain' };
  const generation: Generation = { name, text: 'first', snapshots: [], logs: [] };
  const started = check.beforeStart({ state } as LocalMember, async () => [generation], new AbortController().signal);
  await expect(started).resolves.toBeUndefined();
  await closeState(state);
});
