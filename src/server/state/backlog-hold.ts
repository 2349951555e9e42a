/**
 * Keeps the WAL segments that the backup still needs, so that an outage of its destination leaves no gap. Every member does so, because
 * any of them may lead when the destination returns.
 *
 * The backlog is bounded by the quota, by the volume's free space (VolumeGuard.backlogSpaceBytes), and by a pod's storage limit. At the
 * bound, only the oldest segments go: the backup may be further ahead than this member knows.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { DurableLog } from '../raft/durable-log.ts';
import { BACKLOG_FREE_SHARE, type VolumeGuard } from './volume-guard.ts';

const POLL_MS = 500;
const REMIND_MS = 60_000;

/** What a member knows of its backup's end. */
export interface BackupNeeds {
  /** The backup is known to need no entry before this one. 0 while nothing is known. */
  readonly neededIndex: number;
  /** Asks for a newer `neededIndex`, which arrives later, if at all. */
  refresh(): void;
}

export interface BacklogHoldDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly quotaBytes: number;
  /** Beyond it, the kubelet evicts the pod and deletes its data, although the volume has space. Infinity if there is none. */
  readonly storageLimitBytes: number;
  /** The size of the database's file. */
  readonly fileBytes: () => number;
  readonly volumes: Pick<VolumeGuard, 'backlogSpaceBytes'>;
  readonly log: Pick<DurableLog, 'holdBacklog' | 'release' | 'usage'>;
  /** The database's applied index when it was opened. */
  readonly storedIndex: number;
  readonly backup: BackupNeeds;
  readonly isLeader: () => boolean;
}

export class BacklogHold {
  readonly #deps: BacklogHoldDeps;
  #warnedMs = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(deps: BacklogHoldDeps) {
    this.#deps = deps;
  }

  /** Call before the member applies an entry, which may release segments. */
  start(): void {
    this.#poll();
    // The previous process may have left a backlog, and an idle member releases nothing.
    this.#deps.log.release(this.#deps.storedIndex);
  }

  stop(): void {
    this.#cancel?.();
  }

  #poll(): void {
    const { clock, log, backup } = this.#deps;
    this.#cancel = clock.after(POLL_MS, () => this.#poll());
    const { limit, bytesMax } = this.#bound();
    log.holdBacklog({ index: backup.neededIndex, bytesMax, onOverflow: (lastIndex) => this.#warn(lastIndex, limit) });
    // A follower may have to list the destination for this, so it asks only when a segment is at stake.
    if (log.usage().backlogBytes > 0) backup.refresh();
  }

  #bound(): { readonly limit: string; readonly bytesMax: number } {
    const { log, volumes, quotaBytes, storageLimitBytes, fileBytes } = this.#deps;
    const { backlogBytes, storedBytes } = log.usage();
    // As on the volume, a share stays free, and there is space for a copy of the database.
    const storageSpaceBytes = (1 - BACKLOG_FREE_SHARE) * storageLimitBytes - storedBytes - 2 * fileBytes();
    return [
      { limit: 'the quota', bytesMax: quotaBytes },
      { limit: "the volume's free space", bytesMax: Math.max(0, backlogBytes + volumes.backlogSpaceBytes) },
      { limit: 'the ephemeral-storage limit', bytesMax: Math.max(0, backlogBytes + storageSpaceBytes) },
    ].reduce((lowest, bound) => (bound.bytesMax < lowest.bytesMax ? bound : lowest));
  }

  #warn(lastIndex: number, limit: string): void {
    const { clock, logger, backup, isLeader } = this.#deps;
    // A follower's knowledge is usually outdated.
    if (!isLeader() || clock.monotonicMs() - this.#warnedMs < REMIND_MS) return;
    this.#warnedMs = clock.monotonicMs();
    logger.warn(
      `deleted WAL entries that the backup may lack, because ${limit} allows no larger backlog: repair the backup, and check \`quorate backups\` for a gap`,
      { 'needed-index': backup.neededIndex, 'deleted-index': lastIndex },
    );
  }
}
