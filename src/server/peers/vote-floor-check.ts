/**
 * Repeats the data-loss check of a new member while its vote floor may be what prevents an election. The only peer that
 * held that entry may have crashed before it synced, or may never return.
 */
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Raft } from '#core/raft/raft.ts';
import { DataLossCheck } from './data-loss-check.ts';
import type { PeerCalls, PeerTransport } from './peer-transport.ts';

const CALLERS_MAX = 16;

export interface VoteFloorCheckDeps {
  readonly raft: Pick<Raft, 'hasLostLog' | 'hearsLeader' | 'id' | 'isCatchingUp' | 'lowerVoteFloor' | 'voteFloor'>;
  readonly clusterId: bigint;
  /** The members that this member found when it joined; empty after a restart. */
  readonly contacts: readonly Member[];
  /** The members that it has applied. */
  readonly members: () => readonly Member[];
  readonly transport: Pick<PeerTransport, 'remoteUrls'>;
  readonly calls: PeerCalls;
  readonly electionMs: number;
  readonly clock: Clock;
}

/** `members` is this member's own list. It may be outdated, so it counts only if no peer lists this member. */
export function repeatedCheck(
  memberId: bigint,
  { calls, clock, clusterId, members }: Pick<VoteFloorCheckDeps, 'calls' | 'clock' | 'clusterId' | 'members'>,
): DataLossCheck {
  const joined = {
    clusterId,
    get members(): readonly Member[] {
      return members().some(({ id }) => id === memberId) ? members() : [];
    },
  };
  return new DataLossCheck({ memberId, calls, clock, joined, isRepeated: true });
}

export class VoteFloorCheck {
  readonly #deps: VoteFloorCheckDeps;
  readonly #check: DataLossCheck;
  /** Peer URLs by ID. After a restart with an empty log, the member knows no other peers. */
  readonly #callers = new Map<bigint, readonly string[]>();
  #isStopped = false;
  #cancel: (() => void) | undefined;

  constructor(deps: VoteFloorCheckDeps) {
    this.#deps = deps;
    this.#check = repeatedCheck(deps.raft.id, deps);
  }

  start(): void {
    const { raft, clock, electionMs } = this.#deps;
    // A log that has reached the floor can be truncated again.
    if (this.#isStopped || !raft.isCatchingUp || raft.hasLostLog) return;
    this.#cancel = clock.after(electionMs, () => void this.#poll().then(() => this.start()));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  /** See PeerHandler.reportUnknownPeer. */
  dialedBy(id: bigint): void {
    const { raft, transport } = this.#deps;
    const urls = transport.remoteUrls(id);
    if (raft.voteFloor !== undefined && urls !== undefined && this.#callers.size < CALLERS_MAX)
      this.#callers.set(id, urls);
  }

  async #poll(): Promise<void> {
    const { raft, contacts, members } = this.#deps;
    if (raft.hearsLeader || raft.voteFloor === undefined) return;
    const others = new Map([
      ...[...contacts, ...members()].map(({ id, peerURLs }) => [id, peerURLs] as const),
      ...this.#callers,
    ]);
    others.delete(raft.id);
    const finding = await this.#check.poll(others);
    if (finding.kind === 'new') raft.lowerVoteFloor(finding.voteFloor);
  }
}
