/**
 * Starts an election without waiting for the election timeout when the leader's process has exited. The voters campaign
 * one after another, in ID order, to avoid split votes.
 *
 * Safety does not depend on the report being true. Members that still hear the leader refuse the pre-vote, and the
 * leader's next heartbeat restores it here.
 */
import type { Clock } from '#core/ports/clock.ts';
import { isVoter } from '#core/raft/configuration.ts';
import type { Raft } from '#core/raft/raft.ts';
import { NONE } from '#core/raft/types.ts';

/** Time for the other followers to notice the exit too. Until then, leader stickiness makes them ignore the pre-vote. */
const NOTICE_MS = 20;
/** Time for one voter's election to finish before the next voter campaigns. */
const HEAD_START_MS = 100;
/**
 * How often each voter campaigns. The only voter with an up-to-date log may have campaigned before the others noticed
 * the exit, and none of them can win instead.
 */
const ATTEMPTS_MAX = 3;

export interface FastFailoverDeps {
  readonly raft: Raft;
  readonly clock: Clock;
  /** Called after Raft's state has changed. */
  readonly onChange: () => void;
}

export class FastFailover {
  readonly #deps: FastFailoverDeps;
  #cancel: (() => void) | undefined;

  constructor(deps: FastFailoverDeps) {
    this.#deps = deps;
  }

  /** Reports that the process of member `id` appears to have exited. */
  gone(id: bigint): void {
    const { raft, clock, onChange } = this.#deps;
    const { configuration, term } = raft;
    if (raft.role !== 'follower' || raft.leader !== id) return;
    raft.forgetLeader();
    onChange();
    if (!isVoter(configuration, raft.id)) return;
    const voters = new Set([...configuration.voters, ...configuration.votersOutgoing]);
    voters.delete(id);
    const before = [...voters].filter((voter) => voter < raft.id).length;
    const roundMs = voters.size * HEAD_START_MS;
    const campaignOnce = (attempt: number): void => {
      // A candidate or leader would have a later term, so past this check the member is a follower or pre-candidate.
      if (raft.leader !== NONE || raft.term !== term) return;
      if (attempt < ATTEMPTS_MAX) this.#cancel = clock.after(roundMs, () => campaignOnce(attempt + 1));
      raft.campaign('suspicion');
      onChange();
    };
    this.#cancel?.();
    this.#cancel = clock.after(NOTICE_MS + before * HEAD_START_MS, () => campaignOnce(1));
  }

  stop(): void {
    this.#cancel?.();
  }
}
