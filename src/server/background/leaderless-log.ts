/**
 * Logs why a member has heard from no leader for a while, or is still rejoining. Raft itself is silent on a member that
 * cannot campaign.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { isVoter } from '#core/raft/configuration.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import type { Raft } from '#core/raft/raft.ts';
import { ANY_WAY_OUT, REJOINING_WAIT, rejoiningAdvice } from '#core/raft/rejoining-advice.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';

/** In election timeouts. An ordinary election is over before the first line. */
const FIRST_LINE_AFTER = 5;
const NEXT_LINE_AFTER = 30;

export interface LeaderlessLogDeps {
  readonly raft: Pick<
    Raft,
    'awaitsSnapshot' | 'configuration' | 'hasLostLog' | 'hearsLeader' | 'id' | 'isCatchingUp' | 'term' | 'voteFloor'
  >;
  readonly transport: Pick<PeerTransport, 'peers' | 'problemWith'>;
  readonly electionMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class LeaderlessLog {
  readonly #deps: LeaderlessLogDeps;
  /** Consecutive checks, one per election timeout, that found no leader or a rejoining member. */
  #checks = 0;
  #cancel: (() => void) | undefined;

  constructor(deps: LeaderlessLogDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { raft, clock, electionMs } = this.#deps;
    this.#cancel = clock.after(electionMs, () => {
      this.#checks = raft.hearsLeader && !raft.hasLostLog ? 0 : this.#checks + 1;
      if (this.#checks % NEXT_LINE_AFTER === FIRST_LINE_AFTER) this.#log();
      this.start();
    });
  }

  stop(): void {
    this.#cancel?.();
  }

  #log(): void {
    const { raft, transport, electionMs, logger } = this.#deps;
    const peers = transport.peers().map((id) => [id.toString(16), transport.problemWith(id) ?? 'connected'] as const);
    logger.warn(raft.hearsLeader ? 'this member is still rejoining' : 'this member hears from no leader', {
      reason: this.#reason(),
      ...(raft.hasLostLog && { hint: `unless it is receiving data, ${rejoiningAdvice(ANY_WAY_OUT)}` }),
      peers: Object.fromEntries(peers),
      term: raft.term,
      seconds: (this.#checks * electionMs) / 1000,
    });
  }

  #reason(): string {
    const { raft, transport } = this.#deps;
    const { configuration, voteFloor } = raft;
    if (raft.hasLostLog) return `it has lost its log: ${REJOINING_WAIT}`;
    if (voteFloor !== undefined)
      return `it started without data, and votes only for a member that holds entry ${voteFloor.index}: start the other voters`;
    if (raft.term === 0) return 'no leader has contacted it since it started without data';
    if (raft.isCatchingUp) return 'it has not caught up, and waits for the other voters to elect a leader';
    if (raft.awaitsSnapshot) return 'it cannot campaign while it installs a snapshot';
    if (!isVoter(configuration, raft.id)) return 'it is not a voter, and waits for the voters to elect a leader';
    const { voters } = configuration;
    const reachable = [...voters].filter((id) => id === raft.id || transport.problemWith(id) === undefined).length;
    const quorum = quorumSize(voters.size);
    if (reachable < quorum) return `it reaches ${reachable} of ${voters.size} voters, and a quorum is ${quorum}`;
    return 'a quorum of voters is connected but elects no leader: see the logs of the other members';
  }
}
