/** Keeps the file `member/rejoining` in step with Raft, and asks the peers for a role that is missing or outdated. */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { type KnownMembers, roleOf } from '#server/peers/known-members.ts';
import type { PeerCalls, PeerTransport } from '#server/peers/peer-transport.ts';
import type { DataDirectory } from '../bootstrap/directory/data-directory.ts';

const RETRY_MS = 200;

export interface RejoiningWatchDeps {
  readonly raft: Raft;
  readonly directory: DataDirectory;
  readonly cluster: Pick<Cluster, 'members'>;
  /** The only known members while the database is empty. */
  readonly contacts: readonly Member[];
  readonly transport: Pick<PeerTransport, 'remoteUrls'>;
  readonly calls: Pick<PeerCalls, 'members'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class RejoiningWatch {
  readonly #deps: RejoiningWatchDeps;
  #isMarked: boolean;
  /** The disk was rolled back, and no peer has reported this member's role since. The role is not stored. */
  #needsRole: boolean;
  #otherOfTwo: bigint | undefined;
  /** The responses that the role rests on, by peer and applied index. An older list thus never replaces a newer one. */
  readonly #responses = new Map<string, KnownMembers>();
  /** Monotonic time of the next request for the role; Infinity while one is in flight. */
  #nextRequestMs = 0;

  constructor(deps: RejoiningWatchDeps, mark: RejoiningOptions | undefined) {
    this.#deps = deps;
    this.#isMarked = mark !== undefined;
    this.#needsRole = mark?.rollbackTerm !== undefined;
    this.#otherOfTwo = mark?.isLearner === false ? mark.otherOfTwo : undefined;
  }

  /** See RaftOptions.onRollback. */
  recordRollback(term: number): void {
    const { directory, logger, raft } = this.#deps;
    directory.markRolledBack(term);
    this.#isMarked = true;
    this.#needsRole = true;
    logger.warn(
      'the data directory was rolled back and lacks entries that this member acknowledged: it does not vote until it has caught up',
      { member: raft.id.toString(16), term, lastIndex: raft.lastIndex },
    );
  }

  /** Call for each Raft message: its sender may be the only current member that this one can ask. */
  heardFrom({ from, type }: Pick<Message, 'from' | 'type'>): void {
    if (!this.#needsRole && !(isVoteRequest(type) && this.#mayHaveOutdatedRole(from))) return;
    if (this.#deps.clock.monotonicMs() >= this.#nextRequestMs) void this.#requestRole(from);
  }

  /**
   * Removes the mark once the lost log is recovered and durable. Call after entries were applied or a snapshot was
   * stored.
   */
  look(): void {
    const { raft, directory } = this.#deps;
    if (!this.#isMarked || raft.isRejoining) return;
    this.#isMarked = false;
    this.#needsRole = false;
    this.#responses.clear();
    directory.remove('rejoining');
  }

  /** The membership may have changed since the peers reported the role. The candidate's list alone is no proof of that. */
  #mayHaveOutdatedRole(candidate: bigint): boolean {
    return this.#deps.raft.isRejoining && candidate !== this.#otherOfTwo && this.#knownPeers().length > 0;
  }

  #knownPeers(): Member[] {
    const { raft, cluster, contacts } = this.#deps;
    return [...contacts, ...cluster.members()].filter(({ id }) => id !== raft.id);
  }

  async #requestRole(sender: bigint): Promise<void> {
    const { raft, transport, calls, clock } = this.#deps;
    this.#nextRequestMs = Infinity;
    const known = this.#knownPeers();
    const urls = known.map(({ peerURLs }) => peerURLs);
    const senderUrls = transport.remoteUrls(sender);
    if (senderUrls !== undefined || !known.some(({ id }) => id === sender)) urls.push(senderUrls ?? []);
    const outcomes = await Promise.all(urls.map((each) => calls.members(each).catch(() => undefined)));
    this.#nextRequestMs = clock.monotonicMs() + RETRY_MS;
    const responses = outcomes.filter((response) => response !== undefined);
    const self = responses.flatMap(({ members }) => members).find(({ id }) => id === raft.id);
    // The sender may be a removed member with an even older list, so replacing a role needs every response.
    const isComplete = responses.length === outcomes.length;
    if (self === undefined || !raft.isRejoining || !(this.#needsRole || isComplete)) return;
    this.#needsRole = false;
    for (const [at, response] of outcomes.entries())
      if (response !== undefined)
        this.#responses.set(`${urls[at]?.join()} ${response.progress?.appliedIndex}`, response);
    const role = roleOf(self, [...this.#responses.values()]);
    this.#otherOfTwo = role.isLearner ? undefined : role.otherOfTwo;
    raft.setRejoiningRole(role);
  }
}

function isVoteRequest(type: number): boolean {
  return type === MessageType.MsgPreVote || type === MessageType.MsgVote;
}
