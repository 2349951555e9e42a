/**
 * Checks Raft's guarantees (figure 3 of the paper) on every member's log from its first write: log matching, leader
 * completeness, commits by a quorum of voters, and durability before any vote or acknowledgement is sent.
 */
import { equalBytes } from '#core/base/bytes.ts';
import {
  type ConfChange,
  ConfChangeType,
  decodeConfChange,
  EntryType,
  MessageType,
  type Entry,
  type Message,
} from '#core/gen/raftpb.ts';
import { isAbstention, isFromLeader } from '#core/raft/messages.ts';
import { isAtOrAfter } from '#core/raft/raft-log.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { LogPosition } from '#core/raft/types.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import type { ReferenceCluster } from '../model/reference-cluster.ts';
import type { SimNode, SimProcess } from '../world/sim-node.ts';
import { require } from '../world/violation.ts';
import { DiskLog } from './disk-log.ts';
import { followStoredState } from './stored-state.ts';

interface Known {
  readonly type: number;
  readonly data: Uint8Array;
  readonly termBefore: number | undefined;
}

/** The checker's state for one process. */
interface Followed {
  readonly raft: Raft;
  readonly disk: DiskLog;
  /** The index up to which its commits have been checked. */
  committed: number;
  /** Its applied index after the previous event. */
  applied: number;
  /** The last term in which its leadership was checked. */
  ledTerm: number;
  /**
   * The entries that it wrote as leader of a term that was not yet durable, by index and term. It has not sent them.
   */
  readonly unsent: Map<string, number>;
}

export class RaftLogs {
  readonly #cluster: ReferenceCluster;
  /** Every entry that was ever in a log, by index and term. */
  readonly #entries = new Map<string, Known>();
  /** The term of the committed entry at each index. */
  readonly #committed: number[] = [0];
  /** The term in which each index was committed. */
  readonly #committedIn: number[] = [0];
  readonly #disks = new Map<SimNode, DiskLog>();
  readonly #diskOfMember = new Map<bigint, DiskLog>();
  /** The vote floor with which each member last started. */
  readonly #voteFloors = new Map<bigint, LogPosition | undefined>();
  /** The logs of lost disks, by member. */
  readonly #lostDisks = new Map<bigint, readonly DiskLog[]>();
  readonly #followed = new Map<SimProcess, Followed>();
  /** Each member's vote, by member and term. */
  readonly #votes = new Map<string, bigint>();
  /** The leader of each term. */
  readonly #leaders = new Map<number, bigint>();
  /** For each vote, how often the voter had lost data by then. */
  readonly #lossesAtVote = new Map<string, number>();
  /** `candidate/term` of each abstention. It counts as a vote only among two voters. */
  readonly #abstentions = new Set<string>();

  constructor(cluster: ReferenceCluster) {
    this.#cluster = cluster;
  }

  /** Call when the process has opened its log. Its writes are tracked from then on. */
  opened(process: SimProcess): void {
    const member = process.member as NonNullable<SimProcess['member']>;
    const { raft, state } = member;
    const before = this.#disks.get(process.node);
    const disk = new DiskLog(state);
    before?.requireKept(process.name, disk);
    this.#disks.set(process.node, disk);
    this.#diskOfMember.set(state.memberId, disk);
    this.#voteFloors.set(state.memberId, raft.voteFloor);
    let termBefore: number | undefined = state.logStart.term;
    for (const entry of state.entries) {
      this.#match(process.name, entry, termBefore);
      termBefore = entry.term;
    }
    const followed = {
      raft,
      disk,
      committed: state.logStart.index,
      applied: raft.appliedIndex,
      ledTerm: 0,
      unsent: new Map(),
    };
    this.#followed.set(process, followed);
    this.#followCommit(process, followed, false);
    followStoredState(process, disk);
    const { log } = state;
    const markSnapshot = log.markSnapshot.bind(log);
    log.markSnapshot = (mark, done) => {
      const durable = disk.mark(mark);
      markSnapshot(mark, (error) => {
        if (error === undefined) durable?.();
        done(error);
      });
    };
    const append = log.append.bind(log);
    log.append = (hardState, entries, mode, done) => {
      const full = entries as readonly Entry[];
      this.#appends(process, followed, full);
      const durable = mode === 'sync' ? disk.append(hardState, full) : undefined;
      append(hardState, entries, mode, (error) => {
        if (error === undefined) durable?.();
        done(error);
      });
    };
  }

  /** Call when the node's disk is wiped. Other members may briefly still rely on its former contents. */
  lost(node: SimNode): void {
    const before = this.#disks.get(node);
    this.#disks.delete(node);
    for (const [id, disk] of this.#diskOfMember)
      if (disk === before) this.#lostDisks.set(id, [...(this.#lostDisks.get(id) ?? []), disk]);
  }

  /** Whether the disk of another current or former member holds every committed entry. */
  isCommittedWithout(lost: bigint): boolean {
    const index = this.#committed.length - 1;
    return [...this.#diskOfMember].some(([id, disk]) => id !== lost && disk.holds(index, this.#committed[index] ?? 0));
  }

  /**
   * Whether every committed entry survives the loss of this member's data: every quorum that can elect a leader must
   * contain another member that holds it.
   *
   * With two voters, the returning member helps the other only if it learns that there are two. That does not happen
   * while no member has applied the removal of the third (`applied` is the highest applied index), or if the removal
   * commits only later; the server cannot recover from that. Nor does it happen if the other member has not applied a
   * change that leaves two voters. If the other member's log adds a third voter, it must assume that the third and the
   * emptied member may have continued without it. It also admits no member under URLs that it does not know.
   */
  survivesLossOf(
    { id: lost, isLearner }: { readonly id: bigint; readonly isLearner: boolean },
    applied: number,
  ): boolean {
    const index = this.#committed.length - 1;
    const term = this.#committed[index] ?? 0;
    const voters = this.#cluster.votersAt(Infinity);
    const removals = this.#changesAfter(applied, ConfChangeType.ConfChangeRemoveNode);
    if (removals > 0 && voters.length - removals <= 2) return false;
    const others = voters.filter((id) => id !== lost);
    const isOneOfTwoAndBehind = (id: bigint): boolean => {
      const known = this.#appliedBy(id);
      return (
        [voters, this.#cluster.votersAt(known)].some(({ length }) => length === 2) && this.#changesAfter(known) > 0
      );
    };
    if (others.some(isOneOfTwoAndBehind)) return false;
    const quorum = Math.floor(voters.length / 2) + 1;
    const votes = isLearner ? quorum : voters.length === 2 ? 1 : quorum;
    // A voter that has yet to start, or to lower its vote floor, waits for a quorum of voters with data.
    const mayVote = (id: bigint): boolean => {
      const floor = this.#voteFloors.get(id);
      if (floor === undefined) return this.#diskOfMember.has(id);
      return others.some((other) => {
        const disk = this.#diskOfMember.get(other);
        return disk && isAtOrAfter({ index: disk.durableIndex, term: disk.termAt(disk.durableIndex) ?? 0 }, floor);
      });
    };
    if (others.filter(mayVote).length < votes) return false;
    const holders = others.filter((id) => this.#diskOfMember.get(id)?.holds(index, term) === true);
    return others.length > 0 && others.length - holders.length < votes;
  }

  /**
   * Whether all other voters hold an entry from a leader. To a voter without one the cluster is new, so it cannot
   * distinguish an initial member that lost its disk from one that starts for the first time.
   */
  allHaveBeenLed(lost: bigint): boolean {
    const others = this.#cluster.votersAt(Infinity).filter((id) => id !== lost);
    return others.every((id) => {
      const disk = this.#diskOfMember.get(id);
      return disk !== undefined && (disk.termAt(disk.durableIndex) ?? 0) > BOOTSTRAP_TERM;
    });
  }

  /** Whether the member's log holds its own removal. */
  holdsOwnRemoval(member: bigint): boolean {
    const disk = this.#diskOfMember.get(member);
    const index = disk?.lastConfChangeBefore(Infinity) ?? 0;
    const entry = this.#entries.get(`${index}/${disk?.termAt(index)}`);
    if (entry?.type !== EntryType.EntryConfChange) return false;
    const { type, nodeId } = decodeConfChange(entry.data);
    return type === ConfChangeType.ConfChangeRemoveNode && nodeId === member;
  }

  #appliedBy(member: bigint | undefined): number {
    return [...this.#followed.values()].find(({ raft }) => raft.id === member)?.raft.appliedIndex ?? 0;
  }

  /** The number of such conf changes in any log after that entry, committed or not. */
  #changesAfter(applied: number, kind?: ConfChange['type']): number {
    return [...this.#entries].filter(([key, entry]) => {
      if (entry.type !== EntryType.EntryConfChange || Number.parseInt(key, 10) <= applied) return false;
      return kind === undefined || decodeConfChange(entry.data).type === kind;
    }).length;
  }

  closed(process: SimProcess): void {
    const followed = this.#followed.get(process);
    this.#followed.delete(process);
    // A sole voter becomes leader at once. If it loses that term, it leads it again and may write different entries.
    for (const [key, term] of followed?.unsent ?? []) {
      if (followed?.disk.hasVoted(term, followed.raft.id) === false) this.#entries.delete(key);
    }
  }

  afterEvent(process: SimProcess): void {
    const followed = this.#followed.get(process);
    if (followed === undefined) return;
    const { raft } = followed;
    if (raft.role === 'leader' && followed.ledTerm !== raft.term) {
      followed.ledTerm = raft.term;
      this.#checkElection(process, followed);
      this.#checkLeader(
        process,
        raft,
        this.#committedIn.findLastIndex((term) => term < raft.term),
      );
    }
    if (raft.committed > followed.committed) this.#followCommit(process, followed, true);
    followed.applied = raft.appliedIndex;
  }

  /** Call when the process sends a message. */
  sent(process: SimProcess, message: Message): void {
    const followed = this.#followed.get(process);
    if (followed === undefined) return;
    const { raft, disk } = followed;
    const { type, reject, term, index, to, from } = message;
    if (isFromLeader(type)) {
      require((this.#leaders.get(term) ?? from) === from, 'two leaders', () =>
        `${process.name} also leads term ${term}`);
      this.#leaders.set(term, from);
    }
    if (type === MessageType.MsgProp && term !== 0) {
      require(this.#leaders.get(term) === to, 'proposal misaddressed', () => {
        return `${process.name} sends a proposal of term ${term} to ${to}, which did not lead that term`;
      });
    }
    if (type === MessageType.MsgVote) this.#voted(process, from, term, from);
    if (type === MessageType.MsgVoteResp && isAbstention(message)) this.#abstentions.add(`${to}/${term}`);
    if (type === MessageType.MsgVoteResp && !reject) {
      this.#voted(process, from, term, to);
      require(disk.hasVoted(term, to), 'vote not durable', () => `${process.name} votes for ${to} in term ${term}`);
    }
    if (type === MessageType.MsgAppResp && !reject && term === raft.term) {
      require(index <= disk.durableIndex, 'acknowledged, not durable', () => {
        return `${process.name} acknowledges ${index}, and is durable up to ${disk.durableIndex}`;
      });
    }
  }

  /** A vote that was lost with the disk can elect no leader once the member has caught up, so it may vote again. */
  #voted({ name, node, member }: SimProcess, voter: bigint, term: number, candidate: bigint): void {
    const key = `${voter}/${term}`;
    const isForgotten = (this.#lossesAtVote.get(key) ?? Infinity) < node.losses && member?.raft.hasLostLog === false;
    const known = isForgotten ? undefined : this.#votes.get(key);
    this.#lossesAtVote.set(key, node.losses);
    require(known === undefined || known === candidate, 'voted twice', () => {
      return `${name} votes for ${candidate} in term ${term}, and has voted for ${known}`;
    });
    this.#votes.set(`${voter}/${term}`, candidate);
  }

  #appends(process: SimProcess, { raft, disk, unsent }: Followed, entries: readonly Entry[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const { name } = process;
    require(first.index <= disk.lastIndex + 1, 'gap in a log', () =>
      `${name} writes entry ${first.index} after ${disk.lastIndex}`);
    for (let index = first.index; index <= disk.lastIndex; index++) {
      const lost = disk.termAt(index);
      const isLost = this.#committed[index] === lost && entries[index - first.index]?.term !== lost;
      require(lost === undefined || !isLost, 'committed entry truncated', () => `${name} replaces entry ${index}`);
    }
    let termBefore = disk.termAt(first.index - 1);
    let lastChange = disk.lastConfChangeBefore(first.index);
    for (const entry of entries) {
      this.#match(name, entry, termBefore);
      termBefore = entry.term;
      const isOwn = raft.role === 'leader' && entry.term === raft.term;
      if (isOwn && !disk.hasVoted(entry.term, raft.id)) unsent.set(`${entry.index}/${entry.term}`, entry.term);
      if (entry.type === EntryType.EntryNormal) continue;
      const before = lastChange;
      require(!isOwn || before <= raft.appliedIndex, 'two conf changes at once', () => {
        return `${name} proposes a conf change at ${entry.index} before the one at ${before} is applied`;
      });
      lastChange = entry.index;
    }
  }

  /** Two logs with an entry of the same index and term are the same up to there. */
  #match(name: string, { index, term, type, data }: Entry, termBefore: number | undefined): void {
    const key = `${index}/${term}`;
    const known = this.#entries.get(key);
    if (known === undefined) {
      this.#entries.set(key, { type, data: data.slice(), termBefore });
      return;
    }
    const isSame = known.type === type && equalBytes(known.data, data);
    const fits = known.termBefore === undefined || termBefore === undefined || known.termBefore === termBefore;
    require(isSame && fits, 'log matching', () =>
      `${name} has a different log at or before entry ${index} of term ${term}`);
  }

  /** A sole voter may have been elected and applied a conf change within one event. */
  #checkElection({ name }: SimProcess, { raft: { id, term, configuration }, applied }: Followed): void {
    const votesOf = (voters: readonly bigint[]): readonly bigint[] =>
      voters.filter((voter) => voter === id || this.#votes.get(`${voter}/${term}`) === id);
    const isElectedBy = (voters: readonly bigint[]): boolean =>
      voters.includes(id) &&
      (2 * votesOf(voters).length > voters.length || (voters.length === 2 && this.#abstentions.has(`${id}/${term}`)));
    const voters = [...configuration.voters];
    require(isElectedBy(voters) || isElectedBy(this.#cluster.votersAt(applied)), 'elected without a quorum', () => {
      return `${name} leads in term ${term} with the votes of ${votesOf(voters).join()} of ${voters.join()}`;
    });
  }

  /** Leader completeness: the leader has every entry that was committed in earlier terms. */
  #checkLeader({ name }: SimProcess, raft: Raft, last: number): void {
    require(raft.lastIndex >= last, 'leader completeness', () =>
      `${name} leads with entries up to ${raft.lastIndex}, committed is ${last}`);
    for (let index = raft.firstIndex; index <= last; index++) {
      const committed = this.#committed[index];
      require(committed === undefined || raft.termAt(index) === committed, 'leader completeness', () => {
        return `${name} leads in term ${raft.term} with entry ${index} of term ${raft.termAt(index)}, not ${committed}`;
      });
    }
  }

  #followCommit(process: SimProcess, followed: Followed, byQuorum: boolean): void {
    const { raft, disk } = followed;
    const before = this.#committed.length;
    for (let index = followed.committed + 1; index <= raft.committed; index++) {
      const term = raft.termAt(index) ?? disk.termAt(index);
      // Entries that were received but not yet written to the log are checked later.
      if (index > disk.lastIndex || term !== disk.termAt(index)) return;
      followed.committed = index;
      const known = this.#committed[index];
      if (term === undefined || known === term) continue;
      require(known === undefined, 'committed twice', () =>
        `${process.name} commits entry ${index} of term ${term}, it was of term ${known}`);
      this.#committed[index] = term;
      this.#committedIn[index] = raft.term;
      if (byQuorum) this.#checkQuorum(process, followed, index, term);
      for (const [other, { raft: leader }] of this.#followed) {
        if (leader.role === 'leader' && leader.term > raft.term && other.alive) this.#checkLeader(other, leader, index);
      }
    }
    const last = this.#committed.length - 1;
    // §5.4.2: entries of earlier terms are committed only through an entry of the leader's own term.
    const isOwn = last < before || raft.role !== 'leader' || this.#committed[last] === raft.term;
    require(isOwn || !byQuorum || this.#stopsAtChange(raft, last), 'committed by counting', () =>
      `${process.name} commits entry ${last} of term ${this.#committed[last]} in term ${raft.term}`);
  }

  /** Whether the leader has a quorum for an entry of its term, and has committed only up to the conf change at `index`. */
  #stopsAtChange(raft: Raft, index: number): boolean {
    if (this.#entries.get(`${index}/${this.#committed[index]}`)?.type !== EntryType.EntryConfChange) return false;
    let own = index;
    while (own < raft.lastIndex && raft.termAt(own) !== raft.term) own++;
    const voters = this.#cluster.votersAt(index - 1);
    return 2 * voters.filter((id) => this.#hasStored(id, own, raft.term)).length > voters.length;
  }

  #hasStored(id: bigint, index: number, term: number): boolean {
    const disks = [this.#diskOfMember.get(id), ...(this.#lostDisks.get(id) ?? [])];
    return disks.some((disk) => disk?.holds(index, term) === true);
  }

  /**
   * Accepts a quorum of any configuration that may have been in force. A conf change takes effect when it is applied.
   */
  #checkQuorum({ name }: SimProcess, { applied }: Followed, index: number, term: number): void {
    const holds = (id: bigint): boolean => this.#hasStored(id, index, term);
    const byQuorum = (at: number): boolean => {
      const voters = this.#cluster.votersAt(at);
      return 2 * voters.filter(holds).length > voters.length;
    };
    let at = Math.min(applied, index - 1);
    while (at < index - 1 && !byQuorum(at)) at++;
    require(byQuorum(at), 'committed without a quorum', () => `${name} commits entry ${index} of term ${term}`);
  }
}
