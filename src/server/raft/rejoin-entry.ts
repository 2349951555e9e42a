/** The entry that a member proposes after it has lost its log (core/raft/rejoining.ts). */
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { AlarmAction } from '#core/gen/rpc.ts';

/**
 * A request to list the alarms, which etcd and every release apply without effect. A request ID derives from the wall
 * clock, which may repeat after a reboot, so the unused `memberID` carries a random nonce.
 */
export function encodeRejoinEntry(requestId: bigint, nonce: bigint): Uint8Array {
  return encodeInternalRaftRequest({ header: { ID: requestId }, alarm: { action: AlarmAction.GET, memberID: nonce } });
}
