/** The entry that a member proposes after it has lost its log (core/raft/rejoining.ts). */
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { AlarmAction } from '#core/gen/rpc.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { RequestIds } from './request-ids.ts';

/**
 * A request to list the alarms, which etcd and every release apply without effect. The request ID derives from the wall
 * clock, which may repeat after a reboot. The unused `memberID` therefore adds the monotonic clock in nanoseconds.
 */
export function newRejoinEntry(requestIds: RequestIds, clock: Clock): Uint8Array {
  return encodeInternalRaftRequest({
    header: { ID: requestIds.next() },
    alarm: { action: AlarmAction.GET, memberID: BigInt(Math.floor(clock.monotonicMs() * 1e6)) },
  });
}
