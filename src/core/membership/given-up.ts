/**
 * Remembers the members of the cluster that a recovery has replaced, so that they can be told to stop.
 *
 * Each is stored among the removed members, which every member of the new cluster receives with the data, and which
 * etcd keeps too. Its ID is masked there: IDs derive from the configuration, so an ordinary removal
 * says nothing about a member of another cluster.
 */

const MASK = 0x9e37_79b9_7f4a_7c15n;
/** As much of a cluster's ID as the backup records. */
const TAG_BITS = 16;
const ANY_CLUSTER = 1n << BigInt(TAG_BITS);

/** `clusterId` may be only the last four hexadecimal digits. undefined if it is unknown, as for a snapshot file. */
export function givenUpId(memberId: bigint, clusterId: bigint | undefined): bigint {
  return memberId ^ MASK ^ (clusterId === undefined ? ANY_CLUSTER : BigInt.asUintN(TAG_BITS, clusterId));
}

export function wasGivenUp(memberId: bigint, clusterId: bigint, isRemoved: (id: bigint) => boolean): boolean {
  return isRemoved(givenUpId(memberId, clusterId)) || isRemoved(givenUpId(memberId, undefined));
}
