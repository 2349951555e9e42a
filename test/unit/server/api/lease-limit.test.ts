import { expect, test } from 'vitest';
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
