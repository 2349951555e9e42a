import { expect, test, vi } from 'vitest';
import { SELF } from '#server/callers/caller.ts';
import { ClusterRig } from '../support/node-rig.ts';

test("a member at its limit on leases refuses grants, and still applies its peers'", async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const small = cluster.member(2);
  Object.assign(small.server.limits, { leasesMax: 1 });
  const grant = async (member: number, ID: bigint): Promise<unknown> => {
    const granted = cluster.member(member).leases.grant(SELF, { ID, TTL: 100 });
    const outcome = granted.catch((error: unknown) => error);
    await cluster.advance(300);
    return outcome;
  };
  expect(await grant(2, 1n)).toMatchObject({ ID: 1n });
  expect(await grant(2, 2n)).toMatchObject({ reason: 'TooManyRequests' });
  expect(await grant(1, 3n)).toMatchObject({ ID: 3n });
  expect(small.lessor.size).toBe(2);
});

test('near the limit, a user who holds more leases than are left is refused, and others are not', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const { server, lessor, leases } = cluster.member(2);
  Object.assign(server.limits, { leasesMax: 100 });
  for (let id = 1n; id <= 91n; id++) lessor.grant(id, 100, 0, id === 1n ? 'other' : 'greedy');
  const grant = async (username: string): Promise<unknown> => {
    vi.spyOn(server.authenticator, 'permit').mockResolvedValueOnce({ username, revision: 1 });
    const outcome = leases.grant(SELF, { ID: 0n, TTL: 100 }).catch((error: unknown) => error);
    await cluster.advance(300);
    return outcome;
  };
  expect(await grant('greedy')).toMatchObject({ limit: 'leases' });
  expect(await grant('other')).toMatchObject({ TTL: 100 });
  for (const id of [2n, 3n]) lessor.revoke(id);
  expect(lessor.leasesOf('greedy')).toBe(88);
  expect(await grant('greedy')).toMatchObject({ TTL: 100 });
});
