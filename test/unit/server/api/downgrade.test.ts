import { expect, test } from 'vitest';
import { DowngradeAction } from '#core/gen/rpc.ts';
import type { Downgrade, MemberVersion } from '#core/membership/versions.ts';
import { downgrade, type DowngradeDeps } from '#server/api/downgrade.ts';

/** A 3.7 member in a cluster of two. */
function server(version: string, wanted: Downgrade, other: MemberVersion): DowngradeDeps {
  return {
    serverVersion: '3.7.4',
    memberId: 1n,
    cluster: {
      version,
      downgrade: wanted,
      members: () => [
        { id: 1n, peerURLs: [] },
        { id: 2n, peerURLs: ['other'] },
      ],
    },
    calls: { versions: () => Promise.resolve(other) },
    store: { currentRev: 1 },
    core: { linearizable: () => undefined, header: () => undefined },
  } as unknown as DowngradeDeps;
}

const validate = (deps: DowngradeDeps, version: string) =>
  downgrade(deps, { action: DowngradeAction.VALIDATE, version }).then(
    (response) => response.version,
    (error: Error) => error.message,
  );

const TO_3_6 = { isEnabled: true, targetVersion: '3.6.0' };
const IN_PROCESS = 'etcdserver: cluster has a downgrade job in progress';
const INVALID = 'etcdserver: invalid downgrade target version';

test('a second downgrade is rejected until every member has reached the target of the first', async () => {
  expect(await validate(server('3.7.0', TO_3_6, { server: '3.7.0' }), '3.6')).toBe(IN_PROCESS);
  expect(await validate(server('3.6.0', TO_3_6, { server: '3.7.4' }), '3.5')).toBe(IN_PROCESS);
  expect(await validate(server('3.6.0', TO_3_6, { server: '3.6.17' }), '3.5')).toBe('3.6');
});

test('a downgrade may go back only one minor version, and not below 3.5', async () => {
  const none = { isEnabled: false, targetVersion: '' };
  expect(await validate(server('3.7.0', none, { server: '3.7.4' }), '3.5')).toBe(INVALID);
  expect(await validate(server('3.5.0', none, { server: '3.5.30' }), '3.4')).toBe(INVALID);
});
