import { describe, expect, test } from 'vitest';
import {
  canJoin,
  isReached,
  minorRelease,
  nextClusterVersion,
  NO_DOWNGRADE,
  parseTarget,
  standsFor,
  storageVersionOf,
  storedStorageVersion,
  tooOldFor,
  wouldRise,
} from '#core/membership/versions.ts';

const to = (targetVersion: string) => ({ isEnabled: true, targetVersion });

test('a downgrade target must have the form X.Y or X.Y.Z', () => {
  expect(['3.5', '3.5.7', '3.05.0', '10.0'].map(parseTarget)).toEqual(['3.5.0', '3.5.0', '3.5.0', '10.0.0']);
  expect(['', 'x', '3', '3.', '3.5.', '3.5.x', 'v3.5', '3.5.0.1', '-3.5', '3.5.0-rc.1'].map(parseTarget)).toEqual(
    Array(10).fill(undefined),
  );
});

test('minorRelease accepts pre-release and build suffixes, and rejects invalid versions', () => {
  expect(['3.6.12', '3.7.0-rc.1', '3.7.0+git', 'banana', ''].map(minorRelease)).toEqual([
    '3.6.0',
    '3.7.0',
    '3.7.0',
    undefined,
    undefined,
  ]);
});

describe('the next cluster version', () => {
  test.each([
    [undefined, undefined, NO_DOWNGRADE, '3.0.0'],
    [undefined, '3.5.30', NO_DOWNGRADE, '3.5.0'],
    ['3.0.0', '3.6.1', NO_DOWNGRADE, '3.6.0'],
    ['3.0.0', undefined, NO_DOWNGRADE, undefined],
    ['3.6.0', '3.6.1', NO_DOWNGRADE, undefined],
    ['3.6.0', '3.5.1', NO_DOWNGRADE, undefined],
    ['3.6.0', '3.6.1', to('3.5.0'), '3.5.0'],
    ['3.5.0', '3.6.1', to('3.5.0'), undefined],
    ['3.5.0', '3.5.1', to('3.5.0'), undefined],
    ['3.6.0', '3.7.1', to('3.5.0'), undefined],
    ['3.6.0', '3.6.1', to('3.4.0'), undefined],
    ['3.6.0', undefined, to('3.5.0'), undefined],
    ['3.6.0', '3.6.1', to('nonsense'), undefined],
  ])('from cluster version %s, lowest member version %s and downgrade %o is %s', (current, lowest, downgrade, next) => {
    expect(nextClusterVersion(current, lowest, downgrade)).toBe(next);
  });
});

test.each<[string, (string | undefined)[], boolean]>([
  ['accepts a cluster of the same version', ['3.7.0', '3.7.0'], true],
  ['accepts a cluster of an earlier version', ['3.5.0', '3.0.0'], true],
  ['accepts a cluster in which one peer does not respond', [undefined, '3.6.0'], true],
  ['refuses a cluster in which no peer responds', [undefined], false],
  ['refuses a cluster of a later version', ['3.8.0', '3.7.0'], false],
  ['refuses a cluster older than 3.0', ['2.3.0'], false],
])('the version check of a joining member %s', (_, versions, isAllowed) => {
  expect(canJoin(versions, '3.7.4')).toBe(isAllowed);
});

test.each([
  ['its own version if the cluster version is lower', '3.5.0', NO_DOWNGRADE, '3.7.4'],
  ['the cluster version if that is newer', '3.8.0', NO_DOWNGRADE, '3.8.0'],
  ['its own version if the cluster has no version', undefined, to('3.6.0'), '3.7.4'],
  ['its own version until a downgrade has lowered the cluster version', '3.7.0', to('3.6.0'), '3.7.4'],
  ['the cluster version once a downgrade has lowered it', '3.6.0', to('3.6.0'), '3.6.0'],
  ['the cluster version during a second downgrade', '3.6.0', to('3.5.0'), '3.6.0'],
])('a member advertises %s', (_, clusterVersion, downgrade, version) => {
  expect(standsFor('3.7.4', clusterVersion, downgrade)).toBe(version);
});

test('a downgrade target is reached only when every member reports it, and the version would rise only if all can run a newer one', () => {
  const [quorate, etcd] = [{ server: '3.6.0', newest: '3.7.4' }, { server: '3.6.17' }];
  expect(isReached('3.6.0', [quorate, etcd])).toBe(true);
  expect(isReached('3.6.0', [quorate, undefined])).toBe(false);
  expect(isReached('3.6.0', [quorate, { server: '3.7.4' }])).toBe(false);
  expect(wouldRise('3.6.0', [quorate, quorate])).toBe(true);
  expect(wouldRise('3.6.0', [quorate, etcd])).toBe(false);
  expect(wouldRise('3.6.0', [quorate, undefined])).toBe(false);
});

test('a member older than the cluster version gets an "invalid downgrade" error', () => {
  expect(tooOldFor(undefined, '3.6.12')).toBeUndefined();
  expect(tooOldFor('3.6.0', '3.6.12')).toBeUndefined();
  expect(tooOldFor('3.5.0', '3.6.12')).toBeUndefined();
  expect(tooOldFor('3.7.0', '3.6.12')).toBe(
    'invalid downgrade; server version is lower than determined cluster version: 3.6.12 < 3.7',
  );
});

test('the storage version follows the cluster version from 3.5 on, and is stored only from 3.6 on', () => {
  const versions = [undefined, '3.0.0', '3.5.0', '3.6.0'];
  expect(versions.map(storageVersionOf)).toEqual([undefined, undefined, '3.5.0', '3.6.0']);
  expect(versions.map(storedStorageVersion)).toEqual([undefined, undefined, undefined, '3.6.0']);
});
