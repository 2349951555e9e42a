/** The consequence of a comparison that finds different data and cannot repair it. */
import { composed } from '#core/apply/proposal.ts';
import { AlarmAction, AlarmType } from '#core/gen/rpc.ts';
import type { ServerCore } from '../core.ts';

/** Once the alarm is applied, no member applies writes until an operator clears it. */
export function raiseCorruptAlarm(core: Pick<ServerCore, 'proposeInternal'>, memberID: bigint): Promise<unknown> {
  return core.proposeInternal(
    composed({ alarm: { action: AlarmAction.ACTIVATE, memberID, alarm: AlarmType.CORRUPT } }),
  );
}
