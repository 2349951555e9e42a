import type { BackedUpMember } from '#adapters/backup/member-log.ts';
import type { ServerCore } from '#server/core.ts';
import type { SnapshotSource } from '#server/state/snapshot-source.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import type { Consensus } from './consensus.ts';

interface Deps {
  readonly state: Pick<MemberState, 'clusterId' | 'memberId' | 'cluster' | 'log' | 'store'>;
  readonly core: ServerCore;
  readonly snapshots: SnapshotSource;
}

/** Adapts a member to the interface that the backup writer uses. */
export function backedUpMember(
  { state, core, snapshots }: Deps,
  consensus: Consensus,
  bufferBytesMax: number,
): BackedUpMember {
  const { node, applyLoop: loop, logBarrier } = consensus;
  const { log, store } = state;
  return {
    clusterId: state.clusterId,
    bufferBytesMax,
    get writerId() {
      return state.cluster.members().length > 1 ? state.memberId : undefined;
    },
    // A leader that has applied an entry of its own term has applied everything that earlier leaders committed.
    get isLeading() {
      return node.isLeader && loop.appliedTerm === node.term;
    },
    get leaderCommitIndex() {
      return node.isLeader ? node.commitIndex : undefined;
    },
    applied: () => ({ index: loop.appliedIndex, term: loop.appliedTerm, revision: store.currentRev }),
    catchUp: async () => {
      await core.linearizable();
    },
    untilDurable: (index, signal) => logBarrier.untilDurable(index, signal),
    readLog: (after) => log.read(after),
    openSnapshot: () => snapshots.open(),
  };
}
