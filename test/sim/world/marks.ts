/** The faults and situations that a batch of runs must reach. One that never occurred was not tested. */
export const MARKS = [
  'powerLoss',
  'powerLossInWrite',
  'kill',
  'stop',
  'crashWhileStarting',
  'crashOnFirstStart',
  'slowDisk',
  'stuckDisk',
  'diskTrouble',
  'syncError',
  'writeError',
  'createError',
  'commitError',
  'slowCommit',
  'endedWithinWrite',
  'clockForward',
  'clockBack',
  'slowCpu',
  'pause',
  'slowWatcher',
  'tornTail',
  'replayed',
  'commitInFlightKept',
  'commitInFlightLost',
  'commitKeptByKernelLost',
  'blockingSync',
  'segmentCut',
  'segmentReleased',
  'logMarked',
  'unknownApplied',
  'unknownLost',
  'leaseExpired',
  'leaseKeptOverRestart',
  'leaseCheckpointed',
  'keptAlive',
  'keepAliveTooLate',
  'watchResumed',
  'watchCompacted',
  'watchStalled',
  'watchProgress',
  'watchFragmented',
  'compacted',
  'compactionResumed',
  'pastRead',
  'pastReadCompacted',
  'futureRead',
  'sliced',
  'rangeInChunks',
  'defragmented',
  'snapshotTaken',
  'hashChecked',
  'noSpace',
  'noSpaceCleared',
  'lockTaken',
  'fencedOff',
  'restored',
  'timeout',
  'prefetched',
] as const;

/** Additional marks for runs with more than one member. */
export const CLUSTER_MARKS = [
  'partition',
  'oneWayPartition',
  'lossyLinks',
  'slowLinks',
  'leaderFault',
  'messageLost',
  'messageTwice',
  'messageOvertakes',
  'newLeader',
  'leaderOfMinority',
  'handedOver',
  'stalledLeaderReplaced',
  'leaderKeptAmidBadDisks',
  'movedLeader',
  'snapshotSent',
  'imageSent',
  'snapshotTakenOver',
  'fedFromDisk',
  'powerLossInSnapshot',
  'servedByFollower',
  'memberAdded',
  'memberPromoted',
  'memberUpdated',
  'memberRemoved',
  'leaderRemoved',
  'changeRefused',
  'removedLeft',
  'emptyFounder',
  'inheritedDifference',
  'diskLost',
  'databaseLost',
  'bootstrappedAgain',
  'divergedRefused',
  'joinerEmptied',
  'diskRolledBack',
  'rollbackRevealed',
  'logRejoined',
  'powerLossInJoin',
  'secondServer',
  'joinRepeated',
  'learnerRefuses',
  'servedByLearner',
  'clientMoved',
  'endedBetweenApplyAndSync',
  'proposalRetried',
  'clientGaveUp',
  'proposalOutlivesTerm',
  'boundProposalAtEtcd',
  'damage',
  'damageOnTwoMembers',
  'damageDuringRepair',
  'readError',
  'readErrorEverywhere',
  'resumedWithOwnData',
  'repairAwaitsPeers',
  'indexRebuilt',
  'repairedFromWal',
  'walRestarted',
  'repairedFromPeer',
  'repairedByLeader',
] as const;

/** Additional marks for the seeds that stale-plans.ts extends. */
export const STALE_MARKS = [
  'suspend',
  'messagesHeld',
  'messageOutlivesReceiverDisk',
  'messageOutlivesSenderDisk',
  'diskLostInElection',
  'diskLostInChange',
  'diskLostAgain',
  'awaitsOperator',
] as const;

/** Additional marks for the seeds that chunked-plans.ts extends. */
export const CHUNKED_MARKS = ['chunkAfterCompaction', 'readEndedBySnapshot', 'readEndedForSpace'] as const;

/** `announced` counts the runs in which a leader has announced (announcement-plans.ts). */
export type Mark =
  (typeof MARKS | typeof CLUSTER_MARKS | typeof STALE_MARKS | typeof CHUNKED_MARKS)[number] | 'announced';

/** Counts how often each mark was reached. */
export class Marks {
  readonly counts = new Map<Mark, number>();

  hit(mark: Mark, times = 1): void {
    this.counts.set(mark, (this.counts.get(mark) ?? 0) + times);
  }

  add(other: ReadonlyMap<Mark, number>): void {
    for (const [mark, count] of other) this.hit(mark, count);
  }
}

/** Returns the marks that a batch did not reach. */
export function missingMarks(
  counts: ReadonlyMap<Mark, number>,
  hasStalePlans: boolean,
  hasChunkedReads: boolean,
): Mark[] {
  return [
    ...MARKS,
    ...CLUSTER_MARKS,
    ...(hasStalePlans ? STALE_MARKS : []),
    ...(hasChunkedReads ? CHUNKED_MARKS : []),
  ].filter((mark) => !counts.has(mark));
}

/** By the source that a member names when it logs a repair. */
export const MARK_OF_SOURCE: Readonly<Record<string, Mark>> = {
  revisions: 'indexRebuilt',
  wal: 'repairedFromWal',
  database: 'walRestarted',
  peer: 'repairedFromPeer',
  leader: 'repairedByLeader',
};
