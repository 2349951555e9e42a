/**
 * Differences that members start with: leases without keys that only some databases hold. The model ignores them. The
 * members must report them, and must not repair them or raise an alarm.
 */
import type { LocalMember } from '#member/wiring/local-member.ts';

const STRAY_LEASE_IDS: readonly bigint[] = [0x57a1_0000_0001n, 0x57a1_0000_0002n];

/** `number` is an element of Knobs.strayLeases. */
export function strayLeaseId(number = 0): bigint | undefined {
  return STRAY_LEASE_IDS[number - 1];
}

export function isStrayLease(id: bigint): boolean {
  return STRAY_LEASE_IDS.includes(id);
}

/** Whether each member reports exactly the peers that differ from it, and is known to agree with the others. */
export function areDifferencesKnown(members: readonly LocalMember[]): boolean {
  const strayOf = ({ server }: LocalMember): bigint | undefined => server.lessor.leases().find(isStrayLease);
  return members.every((member) => {
    const { agreed, differing } = member.integrity.agreement;
    return members.every((peer) => {
      const [id, isEqual] = [peer.state.memberId, strayOf(peer) === strayOf(member)];
      return peer === member || (agreed.includes(id) === isEqual && differing.includes(id) !== isEqual);
    });
  });
}
