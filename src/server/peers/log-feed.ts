/**
 * Catches a follower up from the WAL, until Raft can continue from memory. The leader retains the segments meanwhile,
 * within a limit (DurableLog.hold). Two kinds of followers need this:
 * - One that was sent a snapshot: entries may leave memory while the snapshot is created, sent and stored.
 * - One that lags by a few large entries. etcd would still have them in memory, and a snapshot would stall its clients.
 */
import { MessageType, type Entry } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import type { LogPosition, ProgressStatus } from '#core/raft/types.ts';
import type { MemoryPlan } from '../memory-plan.ts';
import type { DurableLog, EntryReader } from '../raft/durable-log.ts';
import type { PeerTransport } from './peer-transport.ts';
import type { RaftNode } from '../raft/raft-node.ts';

/** One message carries entries of about this size. */
const MESSAGE_BYTES = 1024 ** 2;
/** Limit on unacknowledged messages. The memory plan may allow fewer. */
const INFLIGHT_MAX = 8;
/** Poll intervals: for acknowledgements, and for WAL segments that can be released. */
const POLL_MS = 5;
const RELEASE_POLL_MS = 1000;
/**
 * Without an acknowledgement for this long, the attempt ends and Raft probes the follower. After FUTILE_MAX consecutive
 * attempts without progress, the follower gets another snapshot.
 */
const ACK_TIMEOUT_MS = 2000;
const FUTILE_MAX = 5;
/** The WAL is retained for this long after the follower has caught up or was last active. */
const RETENTION_MS = 60_000;
/** The term of a position whose entry has not been read yet. */
const UNKNOWN_TERM = -1;

export interface LogFeedDeps {
  /** --snapshot-catchup-entries: a follower that lags by more gets a snapshot first. */
  readonly catchupEntries: number;
  readonly memory: Pick<MemoryPlan, 'inflightBytes'>;
  readonly node: RaftNode;
  readonly log: DurableLog;
  readonly transport: PeerTransport;
  readonly memberId: bigint;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Follower {
  /** The last position that the follower is known to hold. */
  has: LogPosition;
  /** Whether the follower has accepted the snapshot, or needs none. */
  isAccepted: boolean;
  /** Whether entries are being sent from disk. */
  isSending: boolean;
  /** Consecutive attempts that did not advance the follower's match index. */
  futile: number;
  /** When the follower was last seen both active and behind. */
  behindAtMs: number;
}

export class LogFeed {
  readonly #deps: LogFeedDeps;
  readonly #members = new Map<bigint, Follower>();
  /** By member: the match index from which it was last fed without a snapshot. A failed attempt is not repeated. */
  readonly #triedMatch = new Map<bigint, number>();
  #cancelPoll: (() => void) | undefined;

  constructor(deps: LogFeedDeps) {
    this.#deps = deps;
  }

  /** Call when a snapshot at position `has` is about to be sent to `id`. Retains the entries after it. */
  begin(id: bigint, has: LogPosition): void {
    const { clock } = this.#deps;
    this.#members.set(id, { has, isAccepted: false, isSending: false, futile: 0, behindAtMs: clock.monotonicMs() });
    this.#hold();
    this.#cancelPoll ??= clock.after(RELEASE_POLL_MS, () => this.#poll());
  }

  /** Reports whether the follower accepted the snapshot. */
  ended(id: bigint, isAccepted: boolean): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    member.isAccepted = isAccepted;
    if (!isAccepted) this.#forget(id);
  }

  /** Called when `id` needs entries that are not in memory. Returns false if it needs a snapshot instead. */
  feed(id: bigint): boolean {
    const { node } = this.#deps;
    if (!this.#members.has(id)) this.#addIfNear(id);
    const member = this.#members.get(id);
    if (member?.isAccepted !== true || !node.isLeader) return false;
    // The running attempt returns the follower to Raft when it ends.
    if (member.isSending) return true;
    const progress = this.#progressOf(id);
    if (member.futile >= FUTILE_MAX || (progress !== undefined && this.#hasAll(progress))) return false;
    // Memory already holds everything after the snapshot, so the follower must lack the snapshot itself.
    if (member.has.index + 1 >= node.firstIndex) return false;
    void this.#run(id, member);
    return true;
  }

  /** Call when this member loses leadership or stops. */
  stop(): void {
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    this.#members.clear();
    this.#triedMatch.clear();
    this.#hold();
  }

  #addIfNear(id: bigint): void {
    const { node, catchupEntries } = this.#deps;
    const match = this.#progressOf(id)?.match ?? 0;
    if (match === 0 || node.commitIndex - match > catchupEntries || this.#triedMatch.get(id) === match) return;
    this.#triedMatch.set(id, match);
    // The reader begins with the entry at `match`, whose term the first message needs.
    this.begin(id, { index: match - 1, term: UNKNOWN_TERM });
    this.ended(id, true);
  }

  /**
   * Raft sends no entries to a follower in state snapshot. However the attempt ends, a follower still in that state is
   * therefore returned to Raft, which probes it after its next response.
   */
  async #run(id: bigint, member: Follower): Promise<void> {
    const { logger, node } = this.#deps;
    const { term } = node;
    const fields = { id: id.toString(16), from: member.has.index };
    const match = this.#progressOf(id)?.match ?? 0;
    logger.info('sending a member the log from the disk', fields);
    member.isSending = true;
    try {
      await this.#send(id, member, () => node.isLeader && node.term === term && this.#members.get(id) === member);
    } catch (error) {
      logger.warn('a member needs another snapshot', { ...fields, error: String(error) });
      if (this.#members.get(id) === member) this.#forget(id);
    }
    member.isSending = false;
    const progress = this.#progressOf(id);
    member.futile = progress !== undefined && progress.match > match ? 0 : member.futile + 1;
    // If another snapshot is being sent by now, its outcome is reported to Raft instead.
    const isReplaced = this.#members.has(id) && this.#members.get(id) !== member;
    if (node.isLeader && !isReplaced && progress?.state === 'snapshot') node.reportSnapshot(id, false);
  }

  /** Sends the entries after `member.has`, until Raft can continue or the acknowledgements are late or unexpected. */
  async #send(id: bigint, member: Follower, isWanted: () => boolean): Promise<void> {
    const { node, log, clock, memory } = this.#deps;
    const reader = log.read(member.has.index);
    /** The last position of each unacknowledged message. */
    const inflight: LogPosition[] = [];
    let last = member.has;
    let acknowledgedMs = clock.monotonicMs();
    while (isWanted()) {
      const progress = this.#progressOf(id);
      if (progress?.state !== 'snapshot' || this.#hasAll(progress)) return;
      const { match } = progress;
      while (inflight[0] !== undefined && inflight[0].index <= match) {
        member.has = inflight.shift() as LogPosition;
        acknowledgedMs = clock.monotonicMs();
      }
      if (inflight.length === 0) acknowledgedMs = clock.monotonicMs();
      // A follower ignores a MsgApp that begins before its commit index, and responds with that index.
      else if (match > member.has.index || clock.monotonicMs() - acknowledgedMs > ACK_TIMEOUT_MS) return;
      const inflightMax = Math.min(memory.inflightBytes / MESSAGE_BYTES, INFLIGHT_MAX);
      const read = inflight.length < inflightMax ? readNext(reader, last, node.firstIndex - 1) : [];
      const entries = read.filter(({ index }) => index > match);
      const known = read[read.length - entries.length - 1];
      if (known !== undefined) last = member.has = { index: known.index, term: known.term };
      if (entries.length > 0) {
        if (last.term === UNKNOWN_TERM) throw new Error('the member has lost entries that it acknowledged');
        this.#sendEntries(id, last, entries);
        last = entries.at(-1) as Entry;
        inflight.push({ index: last.index, term: last.term });
      }
      await new Promise<void>((resolve) => {
        if (inflight.length < inflightMax && last.index < node.firstIndex - 1) clock.soon(resolve);
        else clock.after(POLL_MS, resolve);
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

  /** Releases the WAL segments that no follower needs any more. */
  #poll(): void {
    const { clock } = this.#deps;
    this.#cancelPoll = undefined;
    const nowMs = clock.monotonicMs();
    for (const [id, member] of this.#members) {
      if (!member.isAccepted) continue;
      const progress = this.#progressOf(id);
      if (member.isSending || (progress?.recentActive === true && !this.#isReplicating(member, progress)))
        member.behindAtMs = nowMs;
      if (progress === undefined || nowMs - member.behindAtMs > RETENTION_MS) this.#members.delete(id);
    }
    this.#hold();
    if (this.#members.size > 0) this.#cancelPoll = clock.after(RELEASE_POLL_MS, () => this.#poll());
  }

  /** Whether Raft is replicating to the follower from memory. If so, advances `member.has`. */
  #isReplicating(member: Follower, { state, match }: ProgressStatus): boolean {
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
