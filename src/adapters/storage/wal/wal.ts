import { assert } from '#core/base/assert.ts';
import { encodeHardState, type EntryInit, type HardState } from '#core/gen/raftpb.ts';
import { encodeSnapshot } from '#core/gen/walpb.ts';
import type {
  AppendMode,
  Backlog,
  DurableLog,
  EntryReader,
  LogDone,
  LogUsage,
  SnapshotMarkInit,
} from '#server/raft/durable-log.ts';
import { EntryCursor } from './entry-cursor.ts';
import { WalError, WalFailedError } from './errors.ts';
import { RecordType, SEGMENT_BYTES, segmentName, type SegmentName } from './format.ts';
import { assertConsecutive, RecordEncoder } from './record-encoder.ts';
import { isNoSpace } from '../disk-full.ts';
import type { SegmentFile } from './segment-file.ts';
import { SegmentList } from './segment-list.ts';
import { SegmentMaker } from './segment-maker.ts';
import type { WalOptions } from './wal-options.ts';

/** etcd warns of a sync that takes this long. */
const SLOW_SYNC_WARN_MS = 1000;

/** Delay between attempts to write to a full disk. */
const DISK_FULL_RETRY_MS = 500;

/** The state at the end of a log, which a writer needs in order to append. */
export interface WalEnd {
  readonly metadataBytes: Uint8Array;
  readonly hardState: HardState;
  readonly lastIndex: number;
  /** Index of the newest mark that is on disk; undefined when none is known. */
  readonly markIndex: number | undefined;
  readonly crc: number;
  readonly segments: readonly SegmentName[];
}

/** Bytes for one file. */
interface Part {
  /** Set when the bytes are the head and the first records of a new file. */
  readonly begins: SegmentName | undefined;
  readonly bytes: Uint8Array;
}

/** One group commit. It takes one sync per file that it touches, and its callbacks are called together. */
interface Group {
  readonly parts: readonly Part[];
  readonly dones: readonly LogDone[];
}

/**
 * The durable log, in etcd's WAL format, with group commit.
 *
 * Records are encoded as they are appended, while the previous group is being synced. When that sync ends, they are all
 * written with one call. Only one group is in flight at a time. Its size has no limit here: the caller provides
 * backpressure (Raft limits uncommitted entries and in-flight messages).
 */
export class Wal implements DurableLog {
  readonly #options: WalOptions;
  readonly #segmentBytes: number;
  readonly #schedule: (run: () => void) => void;
  readonly #maker: SegmentMaker;
  readonly #encoder: RecordEncoder;
  readonly #metadataBytes: Uint8Array;
  /** Files on disk; the newest is #file. */
  readonly #segments: SegmentList;
  #file: SegmentFile;

  /** The latest hard state, and whether it still has to be encoded. */
  #hardState: HardState;
  #isStatePending = false;
  /** The hard state, entry index and file number that were encoded last. They may not be on disk yet. */
  #encodedState: HardState;
  #lastIndex: number;
  #lastSeq: number;
  /** Length of the newest file, including records that are encoded but not yet written. */
  #position: number;

  /** Completed parts of the next group. The bytes still in the encoder follow them. */
  #parts: Part[] = [];
  #encoderBegins: SegmentName | undefined;
  #dones: LogDone[] = [];
  /** No record of the next group is encoded yet. Each group begins with a crc record: see group-search.ts. */
  #beginsGroup = true;

  /** See limitSegments(). */
  #shortBytes = Infinity;
  #writtenBytes = 0;
  #isDeleted = false;
  /** Sequence number of the file that was prepared last, or that could not be. */
  #preparedSeq = 0;
  #busy = false;
  #flushScheduled = false;
  #failure: WalFailedError | undefined;
  #closing: LogDone | undefined;
  #closed = false;

  /** For createWal and openWal: `file` is the last of `end.segments`. */
  constructor(options: WalOptions, end: WalEnd, file: SegmentFile) {
    this.#options = options;
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
    this.#schedule = options.schedule ?? queueMicrotask;
    this.#maker = new SegmentMaker(options, this.#segmentBytes);
    this.#encoder = new RecordEncoder(end.crc);
    this.#metadataBytes = end.metadataBytes;
    this.#segments = new SegmentList(options, end.segments, {
      isOpen: () => this.#accepts() && !this.#isDeleted,
      onIdle: () => this.#closeIfIdle(),
    });
    this.#file = file;
    this.#hardState = end.hardState;
    this.#encodedState = end.hardState;
    this.#lastIndex = end.lastIndex;
    this.#lastSeq = end.segments.at(-1)?.seq ?? 0;
    this.#position = file.offset;
    this.#segments.markIndex = end.markIndex;
    file.fillAhead();
    file.checkDeleted(() => {});
  }

  append(hardState: HardState | undefined, entries: readonly EntryInit[], mode: AppendMode, done: LogDone): void {
    if (!this.#accepts()) return this.#refuse(done);
    this.#checkEntries(entries);
    this.#checkState(hardState ?? this.#hardState, entries.at(-1)?.index ?? this.#lastIndex, mode);
    if (hardState !== undefined) {
      this.#hardState = { ...hardState };
      this.#isStatePending = true;
    }
    if (entries.length > 0 || mode === 'sync') this.#encode(entries);
    this.#dones.push(done);
    this.#scheduleFlush();
  }

  markSnapshot(mark: SnapshotMarkInit, done: LogDone): void {
    if (!this.#accepts()) return this.#refuse(done);
    // The hard state goes first, because a mark takes effect once the commit index has reached it.
    this.#encode(NO_ENTRIES, true);
    this.#record(RecordType.snapshot, encodeSnapshot(mark));
    if (mark.index > this.#hardState.commit) this.#commitMark(mark);
    this.#lastIndex = Math.max(this.#lastIndex, mark.index);
    this.#dones.push((error) => {
      if (error === undefined) this.#segments.markIndex = Math.max(this.#segments.markIndex ?? 0, mark.index);
      done(error);
    });
    this.#scheduleFlush();
  }

  release(index: number): void {
    this.#segments.release(index);
  }

  trim(index: number, bytes: number, onDeleted: (lastIndex: number) => void): void {
    this.#segments.trim(index, bytes, onDeleted);
  }

  limitSegments(bytes: number | undefined): void {
    if (this.#options.filesMax === 0) return;
    this.#shortBytes = Math.ceil(bytes ?? Infinity);
    this.#file.limitBytes = Math.min(this.#shortBytes, this.#segmentBytes);
  }

  wantsMark(index: number): boolean {
    return this.#shortBytes < Infinity && this.#segments.isFreedByMark(index);
  }

  usage(): LogUsage {
    return { ...this.#segments.usage(), writtenBytes: this.#writtenBytes };
  }

  checkDeleted(done: (isDeleted: boolean) => void): void {
    if (this.#isDeleted || this.#closed) return done(this.#isDeleted);
    const file = this.#file;
    file.checkDeleted((isDeleted) => {
      // A file that has ended meanwhile may have been trimmed.
      this.#isDeleted ||= isDeleted && file === this.#file;
      done(this.#isDeleted);
    });
  }

  hold(index: number | undefined): void {
    this.#segments.heldIndex = index ?? Infinity;
  }

  holdBacklog(backlog: Backlog): void {
    this.#segments.holdBacklog(backlog);
  }

  read(index: number): EntryReader {
    return new EntryCursor(this.#options.fs, this.#options.dir, index);
  }

  close(done: LogDone): void {
    if (this.#closing !== undefined || this.#closed) return this.#refuse(done);
    if (this.#isStatePending && this.#failure === undefined) this.#encode(NO_ENTRIES);
    this.#closing = done;
    this.#scheduleFlush();
  }

  #accepts(): boolean {
    return this.#failure === undefined && this.#closing === undefined && !this.#closed;
  }

  #refuse(done: LogDone): void {
    this.#schedule(() => done(this.#failure ?? new WalError('the log is closed')));
  }

  /** Entries that recovery would reject must never reach a file. */
  #checkEntries(entries: readonly EntryInit[]): void {
    if (entries.length === 0) return;
    const first = entries[0]?.index ?? 0;
    const { commit } = this.#encodedState;
    const last = this.#lastIndex;
    assert(first > commit && first <= last + 1, 'entry does not fit on the log', { index: first, last, commit });
    assertConsecutive(entries, first);
  }

  /** `lastIndex` is the end of the log after this append. */
  #checkState({ term, vote, commit }: HardState, lastIndex: number, mode: AppendMode): void {
    const before = this.#hardState;
    const numbers = { term, vote, commit, termBefore: before.term, commitBefore: before.commit, lastIndex };
    assert(term >= before.term && commit >= before.commit, 'hard state goes back', numbers);
    assert(commit <= lastIndex, 'commit index beyond the end of the log', numbers);
    // A lazy append is acknowledged before it is durable.
    assert(mode === 'sync' || (term === before.term && vote === before.vote), 'lazy change of term or vote', numbers);
  }

  /** Encodes the entries, then the hard state if it changed. `isFollowed`: the caller adds another record. */
  #encode(entries: readonly EntryInit[], isFollowed = false): void {
    if (entries.length === 0 && !this.#isStatePending && !isFollowed) return;
    // A file is deleted only once an entry of the next is applied, so ending it early takes an entry.
    const endsEarly = entries.length > 0 && this.#position >= this.#shortBytes;
    if (this.#position >= this.#segmentBytes || endsEarly) this.#beginSegment();
    const encoder = this.#encoder;
    const before = encoder.length;
    if (this.#beginsGroup) encoder.crcRecord();
    this.#beginsGroup = false;
    encoder.entries(entries);
    this.#position += encoder.length - before;
    const last = entries.at(-1);
    if (last?.index !== undefined) this.#lastIndex = last.index;
    if (this.#isStatePending) this.#encodeState();
  }

  #record(type: number, data: Uint8Array): void {
    const before = this.#encoder.length;
    this.#encoder.record(type, data);
    this.#position += this.#encoder.length - before;
  }

  /**
   * Commits the mark of a leader's snapshot that is ahead of the log. The mark must take effect before later entries
   * are written. Otherwise a crash in between would leave those entries after ones that the snapshot replaced.
   */
  #commitMark(mark: SnapshotMarkInit): void {
    const { term, vote } = this.#hardState;
    const newTerm = mark.term > term;
    this.#hardState = { term: newTerm ? mark.term : term, vote: newTerm ? 0n : vote, commit: mark.index };
    this.#encodeState();
  }

  #encodeState(): void {
    this.#isStatePending = false;
    this.#encodedState = this.#hardState;
    this.#record(RecordType.state, encodeHardState(this.#hardState));
  }

  /** What is encoded from here on goes into a new file. */
  #beginSegment(): void {
    this.#endPart();
    this.#lastSeq++;
    this.#encoderBegins = segmentName(this.#lastSeq, this.#lastIndex + 1);
    this.#encoder.crcRecord();
    this.#encoder.record(RecordType.metadata, this.#metadataBytes);
    // Do not use a pending hard state: its commit index may cover entries that are not encoded yet.
    if (!isEmptyState(this.#encodedState)) this.#encoder.record(RecordType.state, encodeHardState(this.#encodedState));
    this.#position = this.#encoder.length;
  }

  #endPart(): void {
    if (this.#encoder.length === 0) return;
    this.#parts.push({ begins: this.#encoderBegins, bytes: this.#encoder.take() });
    this.#encoderBegins = undefined;
  }

  #scheduleFlush(): void {
    if (this.#busy || this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.#schedule(() => {
      this.#flushScheduled = false;
      if (!this.#busy) this.#flush();
    });
  }

  #flush(): void {
    const group = this.#takeGroup();
    if (group.parts.length === 0) report(group);
    else this.#write(group);
    this.#closeIfIdle();
  }

  #takeGroup(): Group {
    this.#endPart();
    const group = { parts: this.#parts, dones: this.#dones };
    this.#parts = [];
    this.#beginsGroup = true;
    this.#dones = [];
    return group;
  }

  /** Writes the group off the main thread, file by file: a file is complete and on disk before the next one appears. */
  #write(group: Group): void {
    const { progress } = this.#options;
    assert(!this.#busy, 'WAL group written beside another', { lastIndex: this.#lastIndex });
    assert(this.#failure === undefined, 'WAL written after a failure', { lastIndex: this.#lastIndex });
    this.#busy = true;
    let starting = true;
    let next = 0;
    const step = (error: Error | undefined): void => {
      if (error !== undefined && this.#mayWaitForSpace(error)) {
        next--;
        progress?.end();
        this.#waitForSpace(() => step(undefined));
        return;
      }
      const part = group.parts[next++];
      if (error === undefined && part !== undefined) this.#writePart(part, step);
      else if (starting) this.#schedule(() => this.#ended(group, error));
      else this.#ended(group, error);
    };
    step(undefined);
    starting = false;
  }

  /** Retrying is safe: the part is written again over the failed attempt, none of which has been acknowledged. */
  #mayWaitForSpace(error: Error): boolean {
    return this.#options.onDiskFull !== undefined && this.#closing === undefined && isNoSpace(error);
  }

  #waitForSpace(again: () => void): void {
    const { clock, dir, logger, onDiskFull } = this.#options;
    logger.warn('no space left for the WAL; waiting for it', { dir });
    onDiskFull?.();
    clock.after(DISK_FULL_RETRY_MS, again);
  }

  #writePart(part: Part, done: (error: Error | undefined) => void): void {
    const startMs = this.#options.clock.monotonicMs();
    this.#options.progress?.begin();
    const { begins, bytes } = part;
    const append = (): void =>
      this.#file.write(bytes, (error) => {
        if (error === undefined) this.#wrote(bytes, startMs);
        done(error);
      });
    if (begins === undefined) return append();
    // After a deletion, a new file would hide the loss, and a failure to create it would end the process.
    const unlessDeleted = (next: () => void): void => this.checkDeleted((isDeleted) => (isDeleted ? append() : next()));
    unlessDeleted(() =>
      this.#writeNewFile(begins, bytes, startMs, (error) =>
        error === undefined ? done(undefined) : unlessDeleted(() => done(error)),
      ),
    );
  }

  #writeNewFile(
    begins: SegmentName,
    bytes: Uint8Array,
    startMs: number,
    done: (error: Error | undefined) => void,
  ): void {
    this.#maker.make(begins, bytes, (error, file) => {
      if (file === undefined) return done(error);
      file.checkDeleted(() => {});
      const full = this.#file;
      this.#file = file;
      file.limitBytes = full.limitBytes;
      this.#segments.add(begins, full.offset);
      this.#wrote(bytes, startMs);
      this.#options.logger.info('created a new WAL segment', { path: `${this.#options.dir}/${begins.name}` });
      full.close(() => done(undefined));
    });
  }

  #wrote(bytes: Uint8Array, startMs: number): void {
    const tookMs = this.#options.clock.monotonicMs() - startMs;
    this.#options.metrics?.fsyncSeconds.observe(tookMs / 1000);
    this.#options.metrics?.writeSeconds.observe(tookMs / 1000);
    this.#options.metrics?.writtenBytes.inc(bytes.length);
    if (tookMs >= SLOW_SYNC_WARN_MS) this.#options.logger.warn('slow fdatasync', { took: `${tookMs.toFixed(0)}ms` });
    this.#writtenBytes += bytes.length;
    this.#encoder.recycle(bytes);
    this.#prepareNext();
  }

  #ended(group: Group, error: Error | undefined): void {
    this.#busy = false;
    this.#options.progress?.end();
    // Start the next group first, so that the disk is busy while this group's callbacks run.
    if (error === undefined && this.#hasPendingBytes()) this.#write(this.#takeGroup());
    this.#report(group, error);
    this.#closeIfIdle();
  }

  #hasPendingBytes(): boolean {
    return this.#parts.length > 0 || this.#encoder.length > 0;
  }

  #report(group: Group, error: Error | undefined): void {
    if (error === undefined) {
      report(group);
      if (this.#dones.length > 0) this.#scheduleFlush();
      return;
    }
    this.#failure = new WalFailedError(`failed to write the WAL in ${this.#options.dir}: ${error.message}`, {
      cause: error,
    });
    this.#options.logger.error('failed to write the WAL', { dir: this.#options.dir, error: error.message });
    const waiting = this.#takeGroup();
    for (const done of [...group.dones, ...waiting.dones]) done(this.#failure);
  }

  /** Half-way through a file, the next one is created in the background. */
  #prepareNext(): void {
    const next = this.#segments.lastSeq + 1;
    if (this.#file.offset < this.#segmentBytes / 2 || this.#preparedSeq === next) return;
    this.#preparedSeq = next;
    const { dir, logger } = this.#options;
    this.#maker.prepare(next, (error) => {
      // Not fatal: creation is retried when the file is needed.
      if (error !== undefined) logger.warn('failed to prepare a WAL file', { dir, error: String(error) });
    });
  }

  #closeIfIdle(): void {
    const done = this.#closing;
    if (done === undefined || this.#busy || this.#dones.length > 0 || this.#flushScheduled) return;
    // A removal must not race with the next open.
    if (this.#segments.isDeleting) return;
    this.#closing = undefined;
    this.#closed = true;
    this.#file.close(() => this.#maker.close(() => done(this.#failure)));
  }
}

const NO_ENTRIES: readonly EntryInit[] = [];

function isEmptyState(state: HardState): boolean {
  return state.term === 0 && state.vote === 0n && state.commit === 0;
}

function report(group: Group): void {
  for (const done of group.dones) done();
}
