/** A start during which marker files stay unreadable. */
import { expect, test, vi } from 'vitest';
import { must } from '#core/base/assert.ts';
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { retryReads } from '#member/bootstrap/repair/read-retry.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { EMPTY_BASELINE, NO_AGREEMENT } from '#server/integrity/baselines.ts';
import { Scope } from '#server/scope.ts';
import { config } from '../../adapters/config/run.ts';
import { closeState } from './data-directory.ts';
import { CheckedDirectory, START_STATES } from './start-states.ts';

async function prepare(state: string, unreadable: RegExp): Promise<{ directory: CheckedDirectory; heal: () => void }> {
  const directory = new CheckedDirectory();
  for (const part of must(START_STATES[state], state).parts) await part(directory);
  directory.real.write('agreement', { baselines: [EMPTY_BASELINE], differing: [] });
  const sizeOf = directory.files.sizeOf.bind(directory.files);
  const spy = vi.spyOn(directory.files, 'sizeOf').mockImplementation((path) => {
    if (unreadable.test(path)) throw Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'stat' });
    return sizeOf(path);
  });
  return { directory, heal: () => spy.mockRestore() };
}

function open(directory: CheckedDirectory, isOverdue: boolean): Promise<MemberState> {
  return directory.open([], undefined, { isOverdue, clock: new NodeClock() });
}

test('a healthy member starts without its unreadable markers after the retries, and rewrites them', async () => {
  const { directory, heal } = await prepare('killed', /(peers|agreement|running)$/);
  await expect(open(directory, false)).rejects.toThrow('EIO');
  const deps = { clock: new NodeClock(), logger: silentLogger, config: { ...config([]), readRetryMs: 100 } };
  const state = await retryReads({ ...deps, scope: new Scope(), directory: directory.real }, (isOverdue) =>
    open(directory, isOverdue),
  );
  const members = [{ id: 1n, name: '', peerURLs: ['http://a:2380'], clientURLs: [], isLearner: false }];
  state.knownPeers.save({ memberId: 1n, clusterId: 9n, members });
  heal();
  expect(directory.real.readMarkers()).toMatchObject({ agreement: NO_AGREEMENT, running: 1, peers: { members } });
  await closeState(state);
});

test.each([
  ['no database, with peers', 'peers'],
  ['no database, the whole WAL', 'peers'],
  ['a damaged database, with peers', 'peers'],
  ['a truncated WAL, with peers', 'peers'],
  ['rejoining', 'rejoining'],
  ['stopped', 'repairs'],
])(
  'in the state "%s", the start fails if the marker %s is unreadable, and changes no marker',
  async (state, marker) => {
    const { directory, heal } = await prepare(state, new RegExp(`(${marker}|agreement)$`));
    await expect(open(directory, true)).rejects.toThrow('EIO');
    heal();
    const untouched = await prepare(state, /^$/);
    expect(directory.real.readMarkers()).toEqual(untouched.directory.real.readMarkers());
  },
);
