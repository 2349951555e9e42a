/** Wires the comparison of this member's state with its peers' to the data directory. */
import type { MemberState } from '../bootstrap/member-state.ts';
import type { Logger } from '#core/ports/logger.ts';
import { Agreement } from '#server/integrity/agreement.ts';
import type { StateSummaries } from '#server/integrity/state-summaries.ts';
import type { LogBarrier } from '#server/raft/log-barrier.ts';
import { hashKv } from '#server/state/worker-job.ts';
import type { Services } from './services.ts';

export function makeAgreement(
  state: MemberState,
  { server, volumes }: Services,
  logBarrier: LogBarrier,
  summaries: StateSummaries,
  logger: Logger,
): Agreement {
  const { cluster, disk, memberId, transport } = server;
  const agreement = new Agreement({
    cluster,
    disk,
    memberId,
    transport,
    logger,
    summaries,
    record: {
      read: () => state.markers.agreement,
      write: (record) => state.directory.write('agreement', record),
      remove: () => state.directory.remove('agreement'),
    },
    hash: async (revision) => {
      const { appliedIndex } = server.applyLoop;
      const { hash } = await hashKv(server, revision);
      // The hash is recorded as a baseline, which must not be ahead of the WAL.
      await logBarrier.untilDurable(appliedIndex);
      return hash;
    },
    isShortOfSpace: () => volumes?.isNearlyFull === true,
  });
  const awaitsState = state.awaited !== undefined || state.wantedIndexMin !== undefined;
  if (awaitsState || state.applied.index === 0) {
    agreement.beforeReplacement();
    if (!awaitsState) agreement.replaced('empty state');
  }
  return agreement;
}
