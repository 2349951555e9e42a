/**
 * Brings members on from a snapshot that this leader has sent them. What is written while a snapshot is made, sent and taken soon
 * leaves the memory; the log's files with it are kept, within a limit (DurableLog.hold), and sent from there until Raft can go on
 * by itself.
 */
import { MessageType, type Entry } from '../../gen/raftpb.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { newMessage } from '../../raft/messages.ts';
import type { LogPosition, ProgressStatus } from '../../raft/types.ts';
import type { DurableLog, EntryReader } from '../raft/durable-log.ts';
import type { PeerTransport } from './peer-transport.ts';
import type { RaftNode } from '../raft/raft-node.ts';

/** One message carries entries of about this size. */
const MESSAGE_BYTES = 1024 ** 2;
/** Messages that are sent and not answered yet. */
const UNANSWERED_MAX = 8;
/** Between two looks whether there are answers, and whether files need not be kept any more. */
const LOOK_MS = 5;
const RELEASE_LOOK_MS = 1000;
/** Without an answer for so long, Raft probes the member again; after so many times in a row, it gets another snapshot. */
const PATIENCE_MS = 2000;
const FUTILE_MAX = 5;
/** So long after it has caught up, or after it was heard of last, a member is like any other. */
const CARE_MS = 60_000;

export interface LogFeedDeps {
  readonly node: RaftNode;
  readonly log: DurableLog;
  readonly transport: PeerTransport;
  readonly memberId: bigint;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A member that was sent a snapshot. */
interface Fed {
  /** What it is known to have. */
  has: LogPosition;
  /** It has taken the snapshot. */
  isTaken: boolean;
  /** Entries are being sent to it from the disk. */
  isFed: boolean;
  /** How often in a row this brought it nothing. */
  futile: number;
  /** When it was last seen to be behind, and to answer. */
  careMs: number;
}

export class LogFeed {
  readonly #deps: LogFeedDeps;
  readonly #members = new Map<bigint, Fed>();
  #cancelLook: (() => void) | undefined;

  constructor(deps: LogFeedDeps) {
    this.#deps = deps;
  }

  /** A snapshot of this place in the log is on its way to `id`: what follows it is kept. */
  begin(id: bigint, has: LogPosition): void {
    const { clock } = this.#deps;
    this.#members.set(id, { has, isTaken: false, isFed: false, futile: 0, careMs: clock.monotonicMs() });
    this.#hold();
    this.#cancelLook ??= clock.after(RELEASE_LOOK_MS, () => this.#look());
  }

  /** How sending the snapshot ended. */
  ended(id: bigint, isTaken: boolean): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    member.isTaken = isTaken;
    if (!isTaken) this.#forget(id);
  }

  /** Raft has nothing in memory that `id` could go on with. False where the disk does not help either: it needs a snapshot. */
  feed(id: bigint): boolean {
    const { node } = this.#deps;
    const member = this.#members.get(id);
    if (member?.isTaken !== true || !node.isLeader) return false;
    // When that ends, it tells Raft to ask again.
    if (member.isFed) return true;
    const progress = this.#progressOf(id);
    if (member.futile >= FUTILE_MAX || (progress !== undefined && this.#hasAll(progress))) return false;
    // The disk has nothing between the snapshot and what is in memory: the member does not have that snapshot, or not any more.
    if (member.has.index + 1 >= node.firstIndex) return false;
    void this.#run(id, member);
    return true;
  }

  /** This member leads no more, or stops. */
  stop(): void {
    this.#cancelLook?.();
    this.#cancelLook = undefined;
    this.#members.clear();
    this.#hold();
  }

  /**
   * Raft sends nothing to a member in state snapshot. So however this ends, a member that is still in that state is handed back:
   * Raft probes it once it is heard of, and finds what it needs now.
   */
  async #run(id: bigint, member: Fed): Promise<void> {
    const { logger, node } = this.#deps;
    const { term } = node;
    const fields = { id: id.toString(16), from: member.has.index };
    const match = this.#progressOf(id)?.match ?? 0;
    logger.info('sending a member the log from the disk', fields);
    member.isFed = true;
    try {
      await this.#send(id, member, () => node.isLeader && node.term === term && this.#members.get(id) === member);
    } catch (error) {
      logger.warn('a member needs another snapshot', { ...fields, error: String(error) });
      if (this.#members.get(id) === member) this.#forget(id);
    }
    member.isFed = false;
    const progress = this.#progressOf(id);
    member.futile = progress !== undefined && progress.match > match ? 0 : member.futile + 1;
    // Where another snapshot is on its way meanwhile, Raft is told how that ends.
    const isReplaced = this.#members.has(id) && this.#members.get(id) !== member;
    if (node.isLeader && !isReplaced && progress?.state === 'snapshot') node.reportSnapshot(id, false);
  }

  /** Sends what follows `member.has`, until Raft can go on or the answers are not those to what was sent. */
  async #send(id: bigint, member: Fed, isWanted: () => boolean): Promise<void> {
    const { node, log, clock } = this.#deps;
    const reader = log.read(member.has.index);
    /** Where each message ends that is not answered. */
    const unanswered: LogPosition[] = [];
    let last = member.has;
    let answeredMs = clock.monotonicMs();
    while (isWanted()) {
      const progress = this.#progressOf(id);
      if (progress?.state !== 'snapshot' || this.#hasAll(progress)) return;
      const { match } = progress;
      while (unanswered[0] !== undefined && unanswered[0].index <= match) {
        member.has = unanswered.shift() as LogPosition;
        answeredMs = clock.monotonicMs();
      }
      if (unanswered.length === 0) answeredMs = clock.monotonicMs();
      // A member takes nothing from a message that begins before its commit index, and answers with that.
      else if (match > member.has.index || clock.monotonicMs() - answeredMs > PATIENCE_MS) return;
      const read = unanswered.length < UNANSWERED_MAX ? readNext(reader, last, node.firstIndex - 1) : [];
      const entries = read.filter(({ index }) => index > match);
      const known = read[read.length - entries.length - 1];
      if (known !== undefined) last = member.has = { index: known.index, term: known.term };
      if (entries.length > 0) {
        this.#sendEntries(id, last, entries);
        last = entries.at(-1) as Entry;
        unanswered.push({ index: last.index, term: last.term });
      }
      await new Promise<void>((resolve) => {
        if (unanswered.length < UNANSWERED_MAX && last.index < node.firstIndex - 1) clock.soon(resolve);
        else clock.after(LOOK_MS, resolve);
      });
    }
  }

  /** Whether a member has everything that is not in memory. */
  #hasAll({ match }: ProgressStatus): boolean {
    return match + 1 >= this.#deps.node.firstIndex;
  }

  #sendEntries(id: bigint, previous: LogPosition, entries: Entry[]): void {
    const { node, memberId, transport } = this.#deps;
    const message = newMessage(MessageType.MsgApp, id);
    message.from = memberId;
    message.term = node.term;
    message.index = previous.index;
    message.logTerm = previous.term;
    message.entries = entries;
    message.commit = node.commitIndex;
    transport.send([message]);
  }

  /** Lets go of what every member has by now. */
  #look(): void {
    const { clock } = this.#deps;
    this.#cancelLook = undefined;
    const nowMs = clock.monotonicMs();
    for (const [id, member] of this.#members) {
      if (!member.isTaken) continue;
      const progress = this.#progressOf(id);
      if (member.isFed || (progress?.recentActive === true && !this.#isUp(member, progress))) member.careMs = nowMs;
      if (progress === undefined || nowMs - member.careMs > CARE_MS) this.#members.delete(id);
    }
    this.#hold();
    if (this.#members.size > 0) this.#cancelLook = clock.after(RELEASE_LOOK_MS, () => this.#look());
  }

  /** Whether Raft sends it from memory what it lacks. */
  #isUp(member: Fed, { state, match }: ProgressStatus): boolean {
    const term = this.#deps.node.termAt(match);
    if (state !== 'replicate' || term === undefined) return false;
    member.has = { index: match, term };
    return true;
  }

  #forget(id: bigint): void {
    this.#members.delete(id);
    this.#hold();
  }

  #hold(): void {
    const indexes = [...this.#members.values()].map(({ has }) => has.index);
    this.#deps.log.hold(indexes.length === 0 ? undefined : Math.min(...indexes));
  }

  #progressOf(id: bigint): ProgressStatus | undefined {
    return this.#deps.node.status().progress.get(id);
  }
}

function readNext(reader: EntryReader, { index }: LogPosition, through: number): Entry[] {
  return index < through ? reader.next(through, MESSAGE_BYTES) : [];
}
