import { expect, test } from 'vitest';
import { givenUpId, wasGivenUp } from '#core/membership/given-up.ts';

const [MEMBER, CLUSTER] = [0x8e9e_05c5_2164_694dn, 0xcdf8_1819_4e3a_8c32n];

test.for([
  ['given up with its cluster ID', givenUpId(MEMBER, CLUSTER), true],
  ["given up with the backup's tag of that ID", givenUpId(MEMBER, 0x8c32n), true],
  ['given up from a snapshot, which names no cluster', givenUpId(MEMBER, undefined), true],
  ['whose ID was given up in another cluster', givenUpId(MEMBER, CLUSTER + 1n), false],
  ['whose peer was given up', givenUpId(0x91bc_3c39_8fb3_c146n, CLUSTER), false],
  ['whose ID this cluster has removed', MEMBER, false],
] as const)('a member of another cluster, %s', ([, stored, mustStop]) => {
  expect(wasGivenUp(MEMBER, CLUSTER, (id) => id === stored)).toBe(mustStop);
});
