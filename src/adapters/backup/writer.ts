/**
 * The continuous backup writer. While its member leads, it uploads periodic snapshots and, every interval, the newly
 * committed entries. No request waits for it. If the destination is slow or down, the backlog stays in the WAL
 * (backlog-hold.ts). If it has outgrown its bound there, the backup has a gap and continues with a new snapshot.
 *
 * Two members may both believe that they lead, for example after one has stalled. That is safe: both write committed
 * entries of the same log, object names state the index range, and no object is ever overwritten.
 *
 * The wall clock only labels objects (stamp-clock.ts). Snapshots and merges are due when either clock says so, and
 * deletion needs the monotonic clock's evidence (ages.ts).
 */
import { randomBytes } from 'node:crypto';
import { codeOf } from '#core/base/thrown.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { EntryReader } from '#server/raft/durable-log.ts';
import { sleep } from '#server/sleep.ts';
import type { Archive, Content } from './archive.ts';
import { Attempts, type RetryState } from './attempts.ts';
import type { DamagedObject } from './housekeeping.ts';
import { clockRecordText } from './clock-records.ts';
import type { RestorableState } from './inspection.ts';
import { BackupLag } from './lag.ts';
import { batchesOnDisk, type BackedUpMember } from './member-log.ts';
import { generationText, objectText, type RestorePoint } from './names.ts';
import { originText } from './origin.ts';
import { OwnHistory, WriteRefusal, type LocalLineage } from './own-history.ts';
import { writerRecordText } from './writer-record.ts';
import { PositionFinder, type BackupPosition } from './position.ts';
import { BackupProgress } from './progress.ts';
import { RecentEntries } from './recent-entries.ts';
import { Waypoints } from './waypoints.ts';

export interface BackupSettings {
  /** Interval between checks for newly committed entries. */
  readonly intervalMs: number;
  /** Interval between snapshots. One is taken earlier if the log since the last snapshot outgrows it. */
  readonly snapshotMs: number;
  /** Retention period: every point in time within it stays restorable. */
  readonly keepMs: number;
  /** Maximum number of snapshots. 0 means no limit. */
  readonly keepSnapshots: number;
  /** Log objects within one such period are merged. Also the interval between removals of expired objects. */
  readonly mergeMs: number;
  /** How long stop() may wait for the backup to catch up. With 0, it makes only one brief attempt. */
  readonly finishMs: number;
}

export interface BackupWriterDeps {
  readonly settings: BackupSettings;
  /** keyId() of the archive's encryption key. */
  readonly keyId: string;
  readonly archive: Archive;
  readonly member: BackedUpMember;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lineage: LocalLineage;
  /** Generates the hexadecimal digits of new tags and history IDs. */
  readonly randomHex?: (digits: number) => string;
}

/** A log below this size does not trigger an early snapshot, however small the database is. */
const LOG_BYTES_MIN = 16 * 1024 * 1024;
/** Interval between listings while they are incomplete. */
const RELIST_MS = 60_000;
/** Time limit for the last upload at shutdown, when the backup is not the only copy of the entries. */
const STOP_MS = 400;
/** Retry interval while shutdown waits for the backup. */
const FINISH_RETRY_MS = 200;
/** Only the history record creates a generation's folder. If that vanishes, its volume may be unmounted. */
const WITHIN_GENERATION = { needsFolder: true };

export class BackupWriter {
  readonly #deps: BackupWriterDeps;
  readonly #recent: RecentEntries;
  readonly #stopping = new AbortController();
  readonly #lag = new BackupLag();
  readonly #waypoints = new Waypoints();
  readonly #finder: PositionFinder;
  readonly #attempts: Attempts;
  readonly #tasks: Record<'log' | 'removal' | 'snapshot' | 'merge' | 'idle' | 'origin', RetryState>;
  #position: BackupPosition | undefined;
  /** The position whose generation has vanished, as with its volume. That is a loss unless it returns. */
  #lostPosition: BackupPosition | undefined;
  /** The last entry that applied() has seen. */
  #lastSeen: Pick<Entry, 'index' | 'term'> | undefined;
  #cancelTick: () => void = () => {};
  #currentTick: Promise<void> = Promise.resolve();
  /** The running snapshot and housekeeping tasks. Log uploads continue concurrently. */
  #backgroundTasks: Promise<void> | undefined;
  /** The snapshot upload in progress, if any. */
  #snapshot: Promise<void> | undefined;
  #isStopped = false;
  readonly #finished = Promise.withResolvers<void>();
  /** Monotonic time of the last stamp that was stored. */
  #stampedMs = 0;
  /** Log objects of this generation up to this index were read back. */
  #verified = { generation: '', index: 0 };
  /** The names of objects that were found damaged. */
  readonly #damaged: string[] = [];
  #isListingIncomplete = false;
  readonly progress: BackupProgress;
  readonly history: OwnHistory;
  /** Why this member, as the leader, does not write. */
  refusal: WriteRefusal | undefined;
  /** Counters since the process started. */
  readonly totals = { failures: 0, bytes: 0, snapshots: 0, clockJumps: 0, damagedObjects: 0, losses: 0 };

  constructor(deps: BackupWriterDeps) {
    const { clock, logger, settings, randomHex = (digits) => randomBytes(digits / 2).toString('hex') } = deps;
    this.#deps = deps;
    this.#recent = new RecentEntries(deps.member.bufferBytesMax);
    const stopping = this.#stopping.signal;
    this.history = new OwnHistory({ ...deps, randomHex, stopping });
    this.#finder = new PositionFinder({ ...deps, randomHex, history: this.history });
    this.progress = new BackupProgress({
      clock,
      listedEnd: async () => (await this.history.observe()).end,
      ownEnd: () => this.#position?.end,
    });
    const attempts = new Attempts({
      clock,
      logger,
      intervalMs: settings.intervalMs,
      stopping: this.#stopping.signal,
      totals: this.totals,
      behindSeconds: () => this.behindSeconds,
      hasBase: () => this.#position?.base !== undefined,
    });
    this.#attempts = attempts;
    this.#tasks = {
      log: attempts.add('writing the log'),
      removal: attempts.add('removing old parts'),
      snapshot: attempts.add('writing a snapshot'),
      merge: attempts.add('merging small parts'),
      idle: attempts.add('recording the time'),
      origin: attempts.add('recording the origin and the writer'),
    };
  }

  start(): void {
    this.#arm(0);
  }

  /** Called for each entry in the step in which it is applied. */
  applied(entry: Entry): void {
    const position = this.#position;
    const last = this.#lastSeen;
    if (position !== undefined && entry.term > position.term && last?.term === position.term) {
      // A term's first entry is empty, so the revision is still that of the term before.
      const { revision } = this.#deps.member.applied();
      const { index, term } = last;
      if (entry.index === index + 1) position.final = { index, term, revision, mark: this.#recent.mark() };
    }
    this.#lastSeen = entry;
    this.#recent.applied(entry);
    this.#waypoints.applied(entry);
  }

  /** Uploads the remaining entries, within `finishMs` or STOP_MS. Call after the member has stopped serving clients. */
  async stop(): Promise<void> {
    const { archive, clock, member, settings } = this.#deps;
    this.#isStopped = true;
    this.#cancelTick();
    // Only the leader waits: otherwise another member continues the backup.
    const isLast = settings.finishMs > 0 && member.isLeading;
    const cancelEnd = clock.after(isLast ? settings.finishMs : STOP_MS, () => {
      if (isLast) this.#logLoss();
      this.#stopping.abort(new Error('the server stops'));
    });
    await this.#currentTick;
    const position = this.#position;
    if (isLast) await this.#finish();
    else if (position?.end !== undefined) await this.#attempts.run(this.#tasks.log, () => this.#writeLog(position));
    cancelEnd();
    this.#finished.resolve();
    this.#stopping.abort(new Error('the server stops'));
    await this.#backgroundTasks;
    await archive.close();
  }

  /** Stops without a last upload. The archive stays open. */
  abort(): void {
    this.#isStopped = true;
    this.#cancelTick();
    this.#stopping.abort(new Error('the server stops'));
  }

  /** Resolves when stop() has finished writing. Shutdown need not wait for anything that hangs after that. */
  get finished(): Promise<void> {
    return this.#finished.promise;
  }

  /**
   * Retries until the backup has caught up, because the next start may have nothing else. That includes a snapshot:
   * without one in this generation, a restore would return an older state.
   */
  async #finish(): Promise<void> {
    const { clock, logger, member, settings } = this.#deps;
    const { log, snapshot } = this.#tasks;
    if (!this.#isCaughtUp) logger.info('finishing the backup before the server stops', { withinMs: settings.finishMs });
    while (!this.#isCaughtUp && member.isLeading && !this.#stopping.signal.aborted) {
      const isWritten = await this.#attempts.run(log, () => this.#write());
      if (isWritten) await this.#attempts.run(snapshot, () => this.#writeMissingSnapshot());
      // Pause even after a success: a loop of microtasks would starve the timer that ends it.
      if (!this.#isCaughtUp) await sleep(clock, FINISH_RETRY_MS);
    }
  }

  #logLoss(): void {
    if (this.#isCaughtUp) return;
    const behindSeconds = Math.round(this.behindSeconds);
    this.#deps.logger.error('the server stops before its backup is finished: without its disk, the rest is lost', {
      behindSeconds,
    });
  }

  /** Whether this member is the one that writes. */
  get isWriting(): boolean {
    return this.#position !== undefined;
  }

  /** What this member has made restorable. undefined if it does not write, or has no snapshot yet. */
  get written(): RestorableState | undefined {
    const position = this.#position;
    if (position?.base === undefined || position.end === undefined) return undefined;
    return { generation: generationText(position.generation), index: position.end.index };
  }

  /** For how long committed entries have been missing from what a restore would find, in seconds; 0 on members that do not lead. */
  get behindSeconds(): number {
    const { clock, member } = this.#deps;
    const commitIndex = member.leaderCommitIndex;
    const hasAll =
      this.#isCaughtUp && !this.#isListingIncomplete && (this.#position?.end?.index ?? 0) >= (commitIndex ?? 0);
    return commitIndex === undefined || hasAll ? 0 : this.#lag.seconds(clock.monotonicMs());
  }

  /** Whether the last listing omitted an object that exists. A restore would not find it either. */
  get isListingIncomplete(): boolean {
    return this.#isListingIncomplete;
  }

  /** Whether everything that this member has applied can be restored. */
  get #isCaughtUp(): boolean {
    const { base, end } = this.#position ?? {};
    // A disk that lost its last writes, as with --unsafe-no-fsync, is behind the backup.
    return base !== undefined && end !== undefined && end.index >= this.#deps.member.applied().index;
  }

  /** Unix time of the newest snapshot's state, in seconds. 0 if there is none, or if another member writes. */
  get snapshotTimeSeconds(): number {
    return (this.#position?.base?.timeMs ?? 0) / 1000;
  }

  #arm(delayMs: number): void {
    this.#cancelTick = this.#deps.clock.after(delayMs, () => {
      this.#currentTick = this.#tick();
    });
  }

  async #tick(): Promise<void> {
    const { clock, settings } = this.#deps;
    const startMs = clock.monotonicMs();
    const isDone = await this.#attempts.run(this.#tasks.log, () => this.#write());
    if (this.#isStopped) return;
    const tookMs = clock.monotonicMs() - startMs;
    this.#arm(isDone ? Math.max(0, settings.intervalMs - tookMs) : this.#attempts.retryMs(this.#tasks.log));
  }

  async #write(): Promise<void> {
    const { member, clock } = this.#deps;
    this.#finder.sample();
    if (!this.#isStopped) this.history.poll();
    if (member.leaderCommitIndex === undefined) this.#lag.follow();
    else this.#lag.lead(clock.monotonicMs());
    if (!member.isLeading) {
      this.#position = undefined;
      this.refusal = undefined;
      this.#isListingIncomplete = false;
      this.#recent.pause();
      return;
    }
    const { term } = member.applied();
    if (this.#position?.term !== term) await this.#findPosition(term);
    const position = this.#position;
    if (position === undefined) return;
    try {
      if (position.end !== undefined) await this.#writeLog(position);
    } finally {
      // Run housekeeping even if the upload failed: it frees space on a full destination.
      this.#backgroundTasks ??= this.#runBackgroundTasks(position).finally(() => {
        this.#backgroundTasks = undefined;
      });
    }
  }

  async #findPosition(term: number): Promise<void> {
    this.#position = undefined;
    try {
      this.#position = await this.#finder.find(await this.#deps.archive.list(this.#stopping.signal), term);
      this.refusal = undefined;
      if (this.#position === undefined) return;
      if (this.#lostPosition !== undefined && this.#position.base === undefined) this.totals.losses++;
      this.#lostPosition = undefined;
    } catch (error) {
      this.refusal = error instanceof WriteRefusal ? error : undefined;
      this.#addWaypoint();
      throw error;
    }
  }

  /** Without a position there is no failed upload that would divide the backlog. */
  #addWaypoint(): void {
    const { end, term, stamps } = this.#lostPosition ?? {};
    const applied = this.#deps.member.applied();
    const stamp = applied.term === term ? stamps?.stamp(applied) : undefined;
    if (end !== undefined && stamp !== undefined)
      this.#waypoints.plan(end, { ...stamp, mark: this.#recent.mark() ?? end.mark });
  }

  /**
   * Calls `use` with the applied state and its time, without yielding between reading them and the call. A clock jump
   * is recorded first. Does nothing if the member's state is of a later term: only that term's writer may stamp it.
   */
  async #withRestorePoint(position: BackupPosition, use: (point: RestorePoint) => Promise<void>): Promise<void> {
    for (;;) {
      const applied = position.final ?? { ...this.#deps.member.applied(), mark: this.#recent.mark() };
      if (applied.term !== position.term) return;
      const { index, term, revision, mark = position.end?.mark } = applied;
      const stamp = position.stamps.stamp({ index, term, revision });
      if (stamp !== undefined) return use({ ...stamp, mark });
      await this.#recordJump(position);
    }
  }

  async #recordJump({ stamps, generation }: BackupPosition): Promise<void> {
    const record = stamps.pending;
    if (record === undefined || record.kind === 'idle') return;
    await this.#create(clockRecordText(generation, record), record.index, []);
    // The log and a snapshot may both have waited for this record.
    if (stamps.pending !== record) return;
    stamps.stored(record);
    this.totals.clockJumps++;
    const message =
      record.kind === 'jump'
        ? 'the wall clock jumped: restores to a time around the jump may be refused'
        : "the wall clock disagrees with the backup's last time: check the clocks of all members";
    const [from, to] = [record.previousMs, record.timeMs].map((timeMs) => new Date(timeMs).toISOString());
    this.#deps.logger.warn(message, { from, to, revision: record.revision });
  }

  #writeLog(position: BackupPosition): Promise<void> {
    const { clock, member } = this.#deps;
    return this.#withRestorePoint(position, async (end) => {
      const [startMs, commitIndex = 0] = [clock.monotonicMs(), member.leaderCommitIndex];
      for (const point of this.#waypoints.plan(position.end as RestorePoint, end)) {
        await this.#createLog(position, position.end as RestorePoint, point);
        if (position.end !== point) break;
      }
      if (position.base !== undefined && !this.#isListingIncomplete) this.#lag.reached(end.index, commitIndex, startMs);
    });
  }

  async #createLog(position: BackupPosition, after: RestorePoint, end: RestorePoint): Promise<void> {
    const { clock, logger } = this.#deps;
    const startMs = clock.monotonicMs();
    // No await may separate this from reading `end`: entries applied later belong to the next object.
    const content = this.#recent.take(after.index, end.index)?.finish(end.timeMs) ?? this.#contentOnDisk(after, end);
    if (content === undefined) {
      position.end = undefined;
      position.base = undefined;
      logger.warn(
        'the log does not reach back to the end of the backup any more: there is a gap before the next snapshot',
        { from: after.index },
      );
      return;
    }
    const name = objectText({ kind: 'log', generation: position.generation, first: after.index + 1, end });
    const bytes = await this.#create(name, end.index, content);
    position.logBytes += bytes;
    position.end = end;
    position.endSeenMs = startMs;
    position.lastLog = name;
  }

  /** Returns undefined if the entries have been purged from the WAL. */
  #contentOnDisk({ index }: RestorePoint, end: RestorePoint): AsyncIterable<Uint8Array> | undefined {
    const { member, clock } = this.#deps;
    let reader: EntryReader;
    try {
      reader = member.readLog(index);
    } catch {
      return undefined;
    }
    return batchesOnDisk(reader, index, end.index, end.timeMs, clock);
  }

  /**
   * Removal runs first, because it frees space. Merging needs extra space for a while, so it runs last, and only if log
   * and snapshot uploads succeed.
   */
  async #runBackgroundTasks(position: BackupPosition): Promise<void> {
    const { log, removal, snapshot, merge, idle } = this.#tasks;
    const { clock, settings } = this.#deps;
    const { mergeMs } = settings;
    await this.#whenDue(removal, mergeMs, () => this.#removeOld(position));
    if (this.#isListingIncomplete) removal.dueMs = Math.min(removal.dueMs, clock.monotonicMs() + RELIST_MS);
    if (this.#position !== position) return;
    if (this.#isSnapshotDue(position)) {
      await this.#whenDue(snapshot, 0, () => this.#writeDueSnapshot(position));
    } else {
      // Another member may have written the one that failed here.
      snapshot.failures = 0;
    }
    if (log.failures + snapshot.failures > 0) return;
    const { lineage, member } = this.#deps;
    const lacksRecord =
      (lineage.origin !== undefined && !position.hasOrigin) || (!position.hasWriter && member.writerId !== undefined);
    if (lacksRecord && position.base !== undefined)
      await this.#whenDue(this.#tasks.origin, 0, () => this.#recordSource(position));
    if (clock.monotonicMs() - this.#stampedMs < mergeMs) idle.failures = 0;
    else await this.#whenDue(idle, 0, () => this.#recordIdleTime(position));
    if (!this.#isListingIncomplete) await this.#whenDue(merge, mergeMs, () => this.#merge(position));
  }

  async #whenDue(task: RetryState, periodMs: number, work: () => Promise<void>): Promise<void> {
    if (!this.#isStopped) await this.#attempts.whenDue(task, periodMs, work);
  }

  #isSnapshotDue({ base, end, logBytes }: BackupPosition): boolean {
    const { clock, settings } = this.#deps;
    if (base === undefined || end === undefined) return true;
    if (logBytes === 0) return false;
    const ageMs = Math.max(clock.wallMs() - base.timeMs, clock.monotonicMs() - base.monotonicMs);
    return logBytes > Math.max(base.bytes, LOG_BYTES_MIN) || ageMs >= settings.snapshotMs;
  }

  async #writeDueSnapshot(position: BackupPosition): Promise<void> {
    // Confirm the term: a generation that a deposed leader begins looks newer than the one that its successor resumed.
    if (position.base === undefined) await this.#deps.member.catchUp();
    if (!this.#isStopped && this.#isSnapshotDue(position)) await this.#writeSnapshot(position);
  }

  async #writeMissingSnapshot(): Promise<void> {
    const position = this.#position;
    if (position !== undefined && position.base === undefined) await this.#writeSnapshot(position);
  }

  /** Runs one snapshot upload at a time: stop() joins the one in progress. */
  #writeSnapshot(position: BackupPosition): Promise<void> {
    this.#snapshot ??= this.#withRestorePoint(position, (end) => this.#createSnapshot(position, end)).finally(() => {
      this.#snapshot = undefined;
    });
    return this.#snapshot;
  }

  async #createSnapshot(position: BackupPosition, end: RestorePoint): Promise<void> {
    const { member, clock, logger } = this.#deps;
    // The database has moved on to a later term.
    if (position.final !== undefined) return;
    const monotonicMs = clock.monotonicMs();
    const opening = member.openSnapshot();
    // Log uploads continue from this point while the snapshot is uploading.
    if (position.end === undefined) {
      position.end = end;
      position.endSeenMs = monotonicMs;
      this.#recent.take(end.index, end.index);
    }
    const { logBytes } = position;
    const snapshot = await opening;
    try {
      const name = objectText({ kind: 'snapshot', generation: position.generation, end });
      const bytes = await this.#create(name, end.index, snapshot.pieces());
      position.base = { name, index: end.index, timeMs: end.timeMs, monotonicMs, bytes };
      position.logBytes -= logBytes;
      if (position.end?.index === end.index) position.endSeenMs = monotonicMs;
      this.totals.snapshots++;
      logger.info('wrote a snapshot into the backup', { index: end.index, revision: end.revision, bytes });
      this.checkListingSoon();
    } finally {
      snapshot.close();
    }
  }

  /** Without a stamp from time to time, the time that an idle cluster has run would not count for retention after a restart. */
  #recordIdleTime(position: BackupPosition): Promise<void> {
    return this.#withRestorePoint(position, async (point) => {
      if (position.base === undefined || point.index !== position.end?.index) return;
      await this.#create(clockRecordText(position.generation, position.stamps.idleRecord(point)), point.index, []);
    });
  }

  async #recordSource(position: BackupPosition): Promise<void> {
    const { lineage, member, archive } = this.#deps;
    const { origin } = lineage;
    const { generation, term } = position;
    if (origin !== undefined && !position.hasOrigin)
      await archive.write(
        `${generationText(generation)}/${originText(origin)}`,
        [],
        this.#stopping.signal,
        WITHIN_GENERATION,
      );
    position.hasOrigin = true;
    const memberId = member.writerId?.toString(16);
    if (memberId === undefined) return;
    await archive.write(writerRecordText(generation, { term, memberId }), [], this.#stopping.signal, WITHIN_GENERATION);
    position.hasWriter = true;
  }

  /** The removal of old objects compares the listing with what was written. */
  checkListingSoon(): void {
    const { removal } = this.#tasks;
    if (removal.failures === 0) removal.dueMs = -Infinity;
  }

  async #removeOld(position: BackupPosition): Promise<void> {
    const { archive, clock, settings, logger } = this.#deps;
    const { keepMs, keepSnapshots } = settings;
    const { generation, base, end, endSeenMs, lastLog, record } = position;
    const writtenTo = base === undefined ? 0 : (end?.index ?? 0);
    const rules = {
      nowMs: clock.wallMs(),
      keepMs,
      keepSnapshots,
      observed: end && { index: end.index, agoMs: clock.monotonicMs() - endSeenMs, term: position.term },
      restorableTo: writtenTo,
      damaged: this.#damaged,
      written: [base?.name, lastLog, record].filter((name) => name !== undefined),
    };
    const { removed, restorableTo, unlisted, damaged, isGone } = await archive.removeOld(
      generation,
      rules,
      this.#stopping.signal,
    );
    if (removed > 0) logger.info('removed old parts of the backup', { objects: removed });
    this.#noteListing(unlisted);
    if (damaged !== undefined) this.#noteDamage(position, damaged, 'an object');
    if (unlisted !== undefined) return;
    if (isGone === true) {
      // The next position is refused, unless an earlier generation of the history is left.
      if (this.#position === position) this.#position = undefined;
      this.#lostPosition = position;
    } else if (restorableTo < writtenTo) {
      position.base = undefined;
      this.totals.losses++;
      logger.warn('objects of the backup are missing: writing a new snapshot', { writtenTo, restorableTo });
    } else if (base !== undefined) await this.history.spendPermit();
  }

  #noteListing(unlisted: string | undefined): void {
    const { logger } = this.#deps;
    if (unlisted !== undefined) this.totals.failures++;
    if (this.#isListingIncomplete === (unlisted !== undefined)) return;
    this.#isListingIncomplete = unlisted !== undefined;
    if (unlisted === undefined) return logger.info("the backup's listing is complete again");
    logger.error(
      "the store's listing omits an object that exists, so a restore may miss the newest state, and nothing is deleted or merged: " +
        'expire the delete markers of a versioned bucket, or use another store',
      { object: unlisted },
    );
  }

  async #merge(position: BackupPosition): Promise<void> {
    const { archive, clock, settings } = this.#deps;
    const generation = generationText(position.generation);
    const rules = {
      periodMs: settings.mergeMs,
      nowMs: clock.wallMs(),
      verifiedIndex: this.#verified.generation === generation ? this.#verified.index : 0,
      damaged: this.#damaged,
    };
    const { merged, verifiedIndex, damaged } = await archive.merge(position.generation, rules, this.#stopping.signal);
    this.#verified = { generation, index: verifiedIndex };
    // In a versioned bucket, the delete markers of the merged objects can break the listing.
    if (merged > 0) this.checkListingSoon();
    for (const object of damaged) this.#noteDamage(position, object, 'a log object');
  }

  #noteDamage(position: BackupPosition, { name, index, error }: DamagedObject, what: string): void {
    this.#damaged.push(name);
    this.totals.damagedObjects++;
    const current = this.#position ?? position;
    if (index > (current.base?.index ?? 0)) current.base = undefined;
    const effect = current.base === undefined ? 'writing a new snapshot' : 'other objects hold the newest state';
    this.#deps.logger.error(`${what} of the backup is damaged: ${effect}`, { object: name, error });
  }

  /** Resolves to the size of the object. */
  async #create(name: string, endIndex: number, content: Content): Promise<number> {
    const { archive, clock, member } = this.#deps;
    // `content` may read the WAL. Also, a backup that is ahead of the WAL would make this disk look rolled back.
    await member.untilDurable(endIndex, this.#stopping.signal);
    const bytes = await archive
      .write(name, content, this.#stopping.signal, WITHIN_GENERATION)
      .catch((error: unknown) => {
        if (codeOf(error) === 'ENOENT') this.checkListingSoon();
        throw error;
      });
    this.totals.bytes += bytes;
    this.#stampedMs = clock.monotonicMs();
    return bytes;
  }
}
