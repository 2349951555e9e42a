/**
 * Whom a member listens to that holds nothing yet but what it began with. Raft compares logs, and those of all who begin a cluster
 * are the same, whatever lies behind them:
 *
 * - One that was restored from a snapshot has data that another one lacks which was started with an empty directory, and the
 *   same flags. They would elect each other and go on with different data. So it listens to those that have the same data, until
 *   something is applied after them; from then on who lacks them is sent a snapshot.
 * - One that founds a cluster may have lost what it had in that cluster, while nobody was there to tell. So it asks all others
 *   first (data-loss-check.ts), and takes no part before it knows.
 *
 * The questions are those that etcd's members answer.
 */
import { isEtcdError } from '../../base/etcd-error.ts';
import type { Message } from '../../gen/raftpb.ts';
import { MessageType } from '../../gen/raftpb.ts';
import type { HashKv } from '../../mvcc/hash-kv.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { differing } from '../background/corruption-rules.ts';
import { DataLossCheck, type Finding } from './data-loss-check.ts';
import type { PeerCalls } from './peer-transport.ts';

export interface PeerAdmissionDeps {
  readonly memberId: bigint;
  /** Where the others are, by id. */
  readonly others: ReadonlyMap<bigint, readonly string[]>;
  /** Where a member is that came later, and has sent something. */
  readonly laterUrls: (id: bigint) => readonly string[] | undefined;
  /** Whether this member began with a snapshot, and not with an empty cluster. */
  readonly isRestored: boolean;
  /** Whether it has never heard of a leader: others that know its clients' URLs know them from an earlier life. */
  readonly isUnheard: boolean;
  readonly appliedIndex: () => number;
  /** Whether anything is applied beyond what it began with. */
  readonly isOver: () => boolean;
  /** Hashes all of this member's data. */
  readonly hash: () => Promise<HashKv>;
  readonly calls: PeerCalls;
  readonly deliver: (message: Message) => void;
  /** This member must not go on. */
  readonly onFatal: (error: Error) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Other {
  isAdmitted: boolean;
  /** Until it is known whether they count; of those that are too many, the oldest go, as on a bad network. */
  held: Message[];
  asking: Promise<void> | undefined;
  /** Not asked again before. */
  nextMs: number;
}

const HELD_MAX = 64;
const LATER_MAX = 16;
const BOOTSTRAPPED_HINT = 'empty its data directory, and start it with --initial-cluster-state=existing';
const ASK_AGAIN_MS = 200;
/** After an answer that is not likely to change soon. */
const REFUSED_MS = 2000;
/** Whoever is missing may be back soon, and everybody waits for it. */
const UNCLEAR_MS = 500;
/** Between two lines in the log. */
const TELL_AGAIN_MS = 10_000;

export class PeerAdmission {
  readonly #deps: PeerAdmissionDeps;
  readonly #others = new Map<bigint, Other>();
  /** Members that came later, and where they are: those that this one knows of may all be gone. */
  readonly #later = new Map<bigint, readonly string[]>();
  #hash: Promise<HashKv> | undefined;
  #isOver = false;
  /** Whether it is certain that this member has lost nothing. */
  #isNew: boolean;
  readonly #dataLossCheck: DataLossCheck;
  /** Who may be listened to before that. */
  #heard: ReadonlySet<bigint> = new Set();
  #isLookingBack = false;
  #nextLookMs = 0;
  #nextTellingMs = 0;

  constructor(deps: PeerAdmissionDeps) {
    this.#deps = deps;
    this.#dataLossCheck = new DataLossCheck(deps);
    this.#isNew = !deps.isUnheard;
    for (const id of deps.others.keys()) {
      this.#others.set(id, { isAdmitted: false, held: [], asking: undefined, nextMs: 0 });
    }
  }

  /** A message from another member: delivered now, later, or not at all. */
  take(message: Message): void {
    if (!this.#isNew) {
      this.#noteLater(message.from);
      if (this.#dataLossCheck.isMadeUpFor(this.#deps.appliedIndex())) this.#lookedBack('none');
      else void this.#lookBack();
    }
    const other = this.#strangerOf(message.from);
    const isHeard = this.#mayHear(message.from);
    if (other === undefined) {
      // Who came later repeats what it has to say.
      if (isHeard) this.#deps.deliver(message);
      return;
    }
    if (other.held.length === HELD_MAX) other.held.shift();
    other.held.push(message);
    if (isHeard) this.#ask(message.from, other);
  }

  /** Without entries for those that could not use them. */
  sendable(messages: readonly Message[]): readonly Message[] {
    if (!this.#deps.isRestored || this.#hasEnded()) return messages;
    return messages.filter(({ type, to }) => type !== MessageType.MsgApp || this.#strangerOf(to) === undefined);
  }

  /** Whether a snapshot from this member may be taken in. */
  async admits(id: bigint): Promise<boolean> {
    if (!this.#isNew) await this.#lookBack();
    if (!this.#mayHear(id)) return false;
    const other = this.#strangerOf(id);
    if (other === undefined) return true;
    this.#ask(id, other);
    await other.asking;
    return this.#strangerOf(id) === undefined;
  }

  #mayHear(id: bigint): boolean {
    return this.#isNew || this.#heard.has(id);
  }

  #strangerOf(id: bigint): Other | undefined {
    const other = this.#others.get(id);
    return other === undefined || other.isAdmitted || this.#hasEnded() ? undefined : other;
  }

  #hasEnded(): boolean {
    this.#isOver ||= this.#deps.isOver();
    return this.#isOver;
  }

  #noteLater(id: bigint): void {
    if (this.#others.has(id) || this.#later.size >= LATER_MAX) return;
    const urls = this.#deps.laterUrls(id);
    if (urls !== undefined) this.#later.set(id, urls);
  }

  async #lookBack(): Promise<void> {
    const { clock } = this.#deps;
    if (this.#isLookingBack || clock.monotonicMs() < this.#nextLookMs) return;
    this.#isLookingBack = true;
    const found = await this.#dataLossCheck.look(new Map([...this.#deps.others, ...this.#later]));
    this.#isLookingBack = false;
    this.#nextLookMs = clock.monotonicMs() + UNCLEAR_MS;
    this.#lookedBack(found);
  }

  #lookedBack(found: Finding): void {
    const { memberId, onFatal } = this.#deps;
    if (found === 'known') {
      // What the others know may be of this life: it serves as soon as there is a leader.
      if (this.#heard.size > 0) return;
      return onFatal(new Error(`member ${memberId.toString(16)} has already been bootstrapped: ${BOOTSTRAPPED_HINT}`));
    }
    if (found === 'none') this.#isNew = true;
    else {
      this.#heard = found;
      this.#tellThatItWaits();
    }
    for (const [id, other] of this.#others) if (this.#mayHear(id)) this.#meet(id, other);
  }

  #tellThatItWaits(): void {
    const { clock, logger } = this.#deps;
    if (clock.monotonicMs() < this.#nextTellingMs) return;
    this.#nextTellingMs = clock.monotonicMs() + TELL_AGAIN_MS;
    logger.warn('waits for more members to tell whether this one has lost its data: it does not take part before');
  }

  #meet(id: bigint, other: Other): void {
    if (!this.#deps.isRestored) this.#admit(other);
    else if (other.held.length > 0) this.#ask(id, other);
  }

  #admit(other: Other): void {
    other.isAdmitted = true;
    for (const message of other.held.splice(0)) this.#deps.deliver(message);
  }

  #ask(id: bigint, other: Other): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (other.asking !== undefined || nowMs < other.nextMs) return;
    other.nextMs = nowMs + ASK_AGAIN_MS;
    other.asking = this.#differenceTo(id).then(
      (objection) => this.#answered(id, other, objection),
      () => {
        // It does not answer yet, or not any more: its next message is another occasion.
        other.asking = undefined;
      },
    );
  }

  #answered(id: bigint, other: Other, objection: string | undefined): void {
    const { clock, logger } = this.#deps;
    other.asking = undefined;
    if (objection === undefined) return this.#admit(other);
    other.held = [];
    other.nextMs = clock.monotonicMs() + REFUSED_MS;
    logger.warn('does not listen to a member that lacks the restored data', { member: id.toString(16), objection });
  }

  /** What speaks against listening to it; undefined if nothing does. */
  async #differenceTo(id: bigint): Promise<string | undefined> {
    const { hash: ownHash, calls, others } = this.#deps;
    this.#hash ??= ownHash();
    const own = await this.#hash;
    try {
      const { header, ...hash } = await calls.hashKv(others.get(id) ?? [], own.hashRevision);
      const answer = { ...hash, revision: header?.revision ?? 0 };
      return differing(own, [{ id, answer }]).length > 0 ? 'it has other data at the same revision' : undefined;
    } catch (error) {
      if (isEtcdError(error, 'FutureRev')) return `it has not come to revision ${own.hashRevision}`;
      // It has gone on since; whoever leads there tells what is missing here.
      if (isEtcdError(error, 'Compacted')) return undefined;
      throw error;
    }
  }
}
