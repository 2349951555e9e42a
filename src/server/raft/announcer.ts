/**
 * Decides when the leader announces its durable index (core/raft/announcements.ts).
 *
 * An announcement saves a follower's write one round trip, but later reads wait until the announced entries commit.
 * The leader therefore announces only while the round trip matters and the followers' syncs keep up with its own.
 *
 * An announced entry may never commit, and a read of etcd or of a release up to 0.7.0 would then wait for ever. So every
 * member must declare its support: it echoes the timestamp that each heartbeat carries in `rejectHint`. The echo also
 * measures the round trip.
 */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import { isAnnouncement } from '#core/raft/announcements.ts';
import type { Raft } from '#core/raft/raft.ts';

/** A shorter round trip saves less than the additional messages cost. */
const ROUND_TRIP_MS_MIN = 1;
/** The share of a follower's write that an announcement must save. */
const GAIN_MIN = 0.1;
/** The round trip is the shortest echo of one to two periods, because a busy member delays most of them. */
const PERIOD_MS = 600_000;
/** Fewer echoes may all have been delayed. */
const ECHOES_MIN = 20;
/** The weight of the newest sample in a moving average. */
const EWMA_WEIGHT = 1 / 8;

/** `always` needs only the members' support. */
export type AnnouncerMode = 'measured' | 'always' | 'never';

export interface AnnouncerDeps {
  readonly raft: Pick<Raft, 'announce' | 'committed' | 'configuration' | 'durableIndex' | 'id' | 'role' | 'term'>;
  readonly clock: Clock;
  /** Whether this member has applied the client URLs of that one, and would therefore reveal the loss of its disk. */
  readonly hasPublished: (id: bigint) => boolean;
  /** For tests. Default: `measured`. */
  readonly announcerMode?: AnnouncerMode | undefined;
}

/** Averages how long the log takes to reach an index, with one measurement at a time. */
class Stopwatch {
  averageMs = 0;
  #index = 0;
  /** undefined between measurements. */
  #startMs: number | undefined;

  start(index: number, nowMs: number): void {
    if (this.#startMs !== undefined) return;
    this.#index = index;
    this.#startMs = nowMs;
  }

  reach(index: number, nowMs: number): void {
    if (this.#startMs === undefined || index < this.#index) return;
    this.averageMs += (nowMs - this.#startMs - this.averageMs) * EWMA_WEIGHT;
    this.#startMs = undefined;
  }

  elapsedMs(nowMs: number): number {
    return nowMs - (this.#startMs ?? nowMs);
  }
}

class Follower {
  hasDeclared = false;
  /** The echo of an earlier heartbeat may come from a process that has since been replaced. */
  connectedMs = 0;
  acknowledgedIndex = 0;
  /** From the leader's sync of an entry to this follower's acknowledgement. */
  readonly acknowledgement = new Stopwatch();
  /** The round trip, with the time in both members' queues. */
  averageEchoMs = 0;
  #echoes = 0;
  #periodEndMs = 0;
  #shortestMs = Infinity;
  #shortestBeforeMs = Infinity;

  /** 0 until it is known. */
  get roundTripMs(): number {
    return this.#echoes < ECHOES_MIN ? 0 : Math.min(this.#shortestMs, this.#shortestBeforeMs);
  }

  /** `sentMs` is undefined if the response has no echo. */
  noteResponse(sentMs: number | undefined, nowMs: number): void {
    this.hasDeclared = sentMs !== undefined && sentMs >= this.connectedMs;
    if (sentMs === undefined) return;
    if (nowMs >= this.#periodEndMs) {
      [this.#shortestBeforeMs, this.#shortestMs] = [this.#shortestMs, Infinity];
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    this.#shortestMs = Math.min(this.#shortestMs, nowMs - sentMs);
    this.averageEchoMs += (nowMs - sentMs - this.averageEchoMs) * EWMA_WEIGHT;
    this.#echoes++;
  }

  /** Whether a read would usually lose at most half of what a write saves, and no acknowledgement is overdue. */
  keepsUp(savedMs: number, nowMs: number): boolean {
    const isOverdue = this.acknowledgement.elapsedMs(nowMs) - this.averageEchoMs > savedMs;
    return !isOverdue && this.acknowledgement.averageMs - this.averageEchoMs <= savedMs / 2;
  }
}

export class Announcer {
  /** How often this member has announced. */
  total = 0;
  readonly #deps: AnnouncerDeps;
  /** The term of the measurements. */
  #term = 0;
  readonly #followers = new Map<bigint, Follower>();
  #ownSync = new Stopwatch();

  constructor(deps: AnnouncerDeps) {
    this.#deps = deps;
  }

  /** Whether this member would announce its next sync. */
  get isActive(): boolean {
    return this.#leads() && this.#isWorthwhile(this.#deps.clock.monotonicMs());
  }

  /** Call with the messages that are about to leave. Returns those that may. */
  outgoing(messages: readonly Message[]): readonly Message[] {
    if (this.#leads()) {
      let stamp = 0;
      for (const message of messages) {
        if (message.type !== MessageType.MsgHeartbeat || isAnnouncement(message)) continue;
        message.rejectHint = stamp ||= Math.ceil(this.#deps.clock.monotonicMs() * 1000);
      }
    }
    // An announcement can outlast a member's support. That member repeats its request.
    const mayHang = ({ type, index, to }: Message): boolean =>
      type === MessageType.MsgReadIndexResp && index > this.#deps.raft.committed && !this.#hasDeclared(to);
    return messages.some(mayHang) ? messages.filter((message) => !mayHang(message)) : messages;
  }

  /** Call with each message of a peer before Raft gets it. */
  incoming(message: Message): void {
    const { raft, clock, hasPublished } = this.#deps;
    const { type, from, term, index, reject, rejectHint: stamp } = message;
    // A leader that lost its disk could otherwise pass for a new member, and vote against what it has announced.
    if (type === MessageType.MsgHeartbeat && stamp > 0 && !hasPublished(from)) message.rejectHint = 0;
    if (term !== raft.term || !this.#leads()) return;
    if (type === MessageType.MsgHeartbeatResp) {
      this.#follower(from).noteResponse(stamp > 0 ? stamp / 1000 : undefined, clock.monotonicMs());
    } else if (type === MessageType.MsgAppResp && !reject) {
      const follower = this.#follower(from);
      follower.acknowledgedIndex = index;
      follower.acknowledgement.reach(index, clock.monotonicMs());
    }
  }

  /** The connection to `id` may have ended. */
  disconnected(id: bigint): void {
    if (!this.#leads()) return;
    const follower = this.#follower(id);
    follower.hasDeclared = false;
    follower.connectedMs = this.#deps.clock.monotonicMs();
  }

  /** This member begins to write its log up to `index`. */
  writing(index: number): void {
    if (this.#leads()) this.#ownSync.start(index, this.#deps.clock.monotonicMs());
  }

  /** Call after each sync has been reported to Raft. */
  synced(): void {
    if (!this.#leads()) return;
    const { raft, clock } = this.#deps;
    const { durableIndex } = raft;
    const nowMs = clock.monotonicMs();
    this.#ownSync.reach(durableIndex, nowMs);
    for (const { acknowledgement, acknowledgedIndex } of this.#followers.values()) {
      acknowledgement.start(durableIndex, nowMs);
      acknowledgement.reach(acknowledgedIndex, nowMs);
    }
    if (this.#isWorthwhile(nowMs) && raft.announce()) this.total++;
  }

  /** Whether this member leads two or three voters. Discards the measurements of an earlier term. */
  #leads(): boolean {
    const { raft, announcerMode } = this.#deps;
    if (raft.role !== 'leader' || announcerMode === 'never') return false;
    const { size } = raft.configuration.voters;
    const isSmall = size === 2 || size === 3;
    if (raft.term !== this.#term || (!isSmall && this.#followers.size > 0)) {
      this.#term = raft.term;
      this.#followers.clear();
      this.#ownSync = new Stopwatch();
    }
    return isSmall;
  }

  #isWorthwhile(nowMs: number): boolean {
    const { raft, announcerMode } = this.#deps;
    const { voters, learners } = raft.configuration;
    const others = [...voters].filter((id) => id !== raft.id);
    if (![...others, ...learners].every((id) => this.#hasDeclared(id))) return false;
    if (announcerMode === 'always') return true;
    const followers = others.map((id) => this.#follower(id));
    // Without announcements, the nearest voter decides when the leader commits.
    const savedMs = Math.min(...followers.map(({ roundTripMs }) => roundTripMs));
    // Saturated members spend most of a write in their queues, and need the CPU time that announcements cost.
    const writeMs = 2 * Math.min(...followers.map(({ averageEchoMs }) => averageEchoMs)) + this.#ownSync.averageMs;
    if (savedMs < ROUND_TRIP_MS_MIN || savedMs < GAIN_MIN * writeMs) return false;
    return followers.every((follower) => follower.keepsUp(savedMs, nowMs));
  }

  #hasDeclared(id: bigint): boolean {
    return this.#followers.get(id)?.hasDeclared === true;
  }

  #follower(id: bigint): Follower {
    let follower = this.#followers.get(id);
    if (follower === undefined) this.#followers.set(id, (follower = new Follower()));
    return follower;
  }
}
