/**
 * What a member does in Raft while its disk is stalled.
 *
 * A leader sends heartbeats without its disk, so no follower would ever call an election. It transfers leadership instead, but only
 * while a quorum can still write, because an election needs durable votes. Raft keeps a stalled member from campaigning, and a member
 * whose disk was slow a moment ago from accepting a transfer, so leadership stays where it is when all disks are slow.
 */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Raft } from '#core/raft/raft.ts';
import { moveLeader, type LeadershipDeps } from '../api/leadership.ts';
import type { Server } from '../core.ts';

/** Between two checks for a voter that can take over. */
const POLL_MS = 50;

export interface StallFailoverDeps extends LeadershipDeps, Pick<Server, 'disk' | 'proposals'> {
  readonly raft: Raft;
  /** Whether applying waits for a database commit. */
  readonly isApplyBlocked: () => boolean;
}

export class StallFailover {
  readonly #deps: StallFailoverDeps;
  /** Voters that did not take over in this round of attempts. */
  readonly #tried = new Set<bigint>();
  /** A transfer, or the timer for the next attempt, is pending. */
  #isActive = false;
  #isStopped = false;
  #cancelTimer: (() => void) | undefined;

  constructor(deps: StallFailoverDeps) {
    this.#deps = deps;
    deps.disk.onChange(() => this.#onHealthChange());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  /**
   * Drops a stalled follower's responses once the leader commits without it, or it has no room for more entries. The leader then treats
   * it as down, and sends neither entries nor snapshots that would pile up in memory. A follower that the quorum needs keeps responding,
   * so that slow disks do not make the leader step down.
   */
  sendable(messages: readonly Message[]): readonly Message[] {
    const { disk, raft, isApplyBlocked } = this.#deps;
    if (!disk.isStalled) return messages;
    const isLeftBehind = disk.hasStalled('wal') && raft.committed > raft.durableIndex;
    if (!isLeftBehind && !isApplyBlocked()) return messages;
    return messages.filter(({ type }) => type !== MessageType.MsgHeartbeatResp && type !== MessageType.MsgAppResp);
  }

  #onHealthChange(): void {
    const { core, disk, raft, node, proposals } = this.#deps;
    raft.setDiskHealth(node.isSoleVoter ? 'healthy' : disk.health);
    if (!core.isUnavailable) return;
    // Clients, and followers that forwarded a lease renewal, can retry elsewhere now instead of at their deadline.
    proposals.expire(Infinity);
    node.expireReads();
    this.#tried.clear();
    if (!this.#isActive) this.#attempt();
  }

  /** Repeats while the stall lasts: an election that began before it may still make this member the leader. */
  #attempt(): void {
    const { core, disk, node } = this.#deps;
    this.#isActive = core.isUnavailable && !disk.isWalDeleted && !this.#isStopped;
    if (!this.#isActive) return;
    const target = node.isLeader ? this.#successors().find((id) => !this.#tried.has(id)) : undefined;
    if (target !== undefined) {
      void this.#transfer(target).then(() => this.#attempt());
      return;
    }
    // A transfer holds back the proposals of healthy followers, so a round of failed ones is followed by a pause.
    this.#cancelTimer = this.#deps.clock.after(this.#tried.size > 0 ? disk.timeoutMs : POLL_MS, () => this.#attempt());
    this.#tried.clear();
  }

  async #transfer(target: bigint): Promise<void> {
    const { logger } = this.#deps;
    const to = target.toString(16);
    this.#tried.add(target);
    try {
      await moveLeader(this.#deps, target);
      logger.warn('transferred leadership because the disk is stalled', { to });
    } catch (error) {
      logger.warn('failed to transfer leadership away from a stalled disk', { to, error: String(error) });
    }
  }

  /** The reachable voters that keep up, the most advanced first. None unless the voters that can write are a quorum. */
  #successors(): bigint[] {
    const { disk, node, transport, memberId } = this.#deps;
    const { progress, committed, durable, lastIndex } = node.status();
    const isWalStalled = disk.hasStalled('wal');
    // A follower that has stored the entry which hangs here has a working disk.
    const needed = isWalStalled ? Math.min(lastIndex, durable + 1) : committed;
    const voters = [...progress].filter(([, { isLearner }]) => !isLearner);
    const successors = voters
      .filter(([id, { match }]) => id !== memberId && match >= needed && transport.activeSince(id) !== undefined)
      .sort(([, a], [, b]) => b.match - a.match)
      .map(([id]) => id);
    const writers = successors.length + (isWalStalled ? 0 : 1);
    return writers > voters.length / 2 ? successors : [];
  }
}
