/**
 * Gives up the oldest part of the WAL shortly before writes would be refused, and no more than that takes. A backup, a
 * repair or an absent follower may need any entry that is retained.
 *
 * It polls, because other programs and incoming snapshots use the volume without a write of this member.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { DurableLog } from '../raft/durable-log.ts';
import type { LogCompactor } from '../raft/log-compactor.ts';
import type { Flusher } from './flusher.ts';
import type { VolumeGuard } from './volume-guard.ts';

const POLL_MS = 100;
/** The interval while no shortage is near. */
const AMPLE_POLL_MS = 500;
/** A deletion shows in the volume's sampled free space within this many polls. */
const UNSEEN_POLLS = 3;
const REMIND_MS = 60_000;

export interface WalTrimmerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly volumes: Pick<VolumeGuard, 'shortSegmentBytes' | 'walShortageBytes'>;
  readonly log: Pick<DurableLog, 'limitSegments' | 'trim' | 'usage'>;
  readonly compactor: Pick<LogCompactor, 'awaitsFlush' | 'trimmableIndex'>;
  readonly flusher: Pick<Flusher, 'flushLater'>;
  /** The last entry that the backup is known to hold. Infinity if this member has none to upload. */
  readonly backedUpIndex: () => number;
}

export class WalTrimmer {
  readonly #deps: WalTrimmerDeps;
  /** The log's total of deleted bytes at the last polls, oldest first. */
  readonly #deletedBytes: number[] = [];
  #warnedMs = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(deps: WalTrimmerDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { clock, log, volumes } = this.#deps;
    const segmentBytes = volumes.shortSegmentBytes;
    this.#cancel = clock.after(segmentBytes === undefined ? AMPLE_POLL_MS : POLL_MS, () => this.start());
    log.limitSegments(segmentBytes);
    this.#trim();
  }

  stop(): void {
    this.#cancel?.();
  }

  #trim(): void {
    const { volumes, log, compactor, flusher } = this.#deps;
    const { deletedBytes } = log.usage();
    const shortageBytes = volumes.walShortageBytes - (deletedBytes - (this.#deletedBytes[0] ?? 0));
    if (this.#deletedBytes.push(deletedBytes) > UNSEEN_POLLS) this.#deletedBytes.shift();
    if (shortageBytes <= 0) return;
    log.trim(compactor.trimmableIndex, shortageBytes, (lastIndex) => this.#deleted(lastIndex));
    // Under NOSPACE, no client may cause a flush.
    if (compactor.awaitsFlush) flusher.flushLater();
  }

  #deleted(lastIndex: number): void {
    const { clock, logger, backedUpIndex } = this.#deps;
    if (lastIndex <= backedUpIndex() || clock.monotonicMs() - this.#warnedMs < REMIND_MS) return;
    this.#warnedMs = clock.monotonicMs();
    logger.warn(
      'deleted WAL entries that the backup lacks, because the volume is nearly full: free some space, and check `quorate backups` for a gap',
      { 'backup-index': backedUpIndex(), 'deleted-index': lastIndex },
    );
  }
}
