/**
 * What a follower does when the process of its leader has ended: it need not wait for an election timeout of silence to stand
 * for election. The voters do so one after the other, in the order of their ids, so that they do not split the votes.
 *
 * Nothing rests on the news being true. Members that still hear from the leader refuse the pre-vote, and the leader's next
 * heartbeat makes it known here again.
 */
import type { Clock } from '../../ports/clock.ts';
import { isVoter } from '../../raft/configuration.ts';
import type { Raft } from '../../raft/raft.ts';
import { NONE } from '../../raft/types.ts';

/** For the others to have heard of it too: until then they would stick to the leader. */
const NOTICE_MS = 20;
/** For an election, before the next one stands. */
const HEAD_START_MS = 100;
/**
 * Each stands up to so many times. The only one whose log is long enough may have asked before the others had the news, and they
 * cannot win in its place.
 */
const TURNS = 3;

export interface FastFailoverDeps {
  readonly raft: Raft;
  readonly clock: Clock;
  /** Raft has changed. */
  readonly onChange: () => void;
}

export class FastFailover {
  readonly #deps: FastFailoverDeps;
  #cancel: (() => void) | undefined;

  constructor(deps: FastFailoverDeps) {
    this.#deps = deps;
  }

  /** The process of this member has ended, as far as can be told from here. */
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
    const stand = (turn: number): void => {
      // A candidate and a leader have a later term, so this is a follower or one whose pre-vote has no result.
      if (raft.leader !== NONE || raft.term !== term) return;
      if (turn < TURNS) this.#cancel = clock.after(roundMs, () => stand(turn + 1));
      raft.campaign('suspicion');
      onChange();
    };
    this.#cancel?.();
    this.#cancel = clock.after(NOTICE_MS + before * HEAD_START_MS, () => stand(1));
  }

  stop(): void {
    this.#cancel?.();
  }
}
