/** Keeps the file `member/rejoining` in step with Raft, and asks the peers for a role that is missing or outdated. */
import type { Cluster } from '../membership/cluster.ts';
import type { Member } from '../membership/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Raft } from '../raft/raft.ts';
import type { RejoiningOptions } from '../raft/types.ts';
import { type KnownMembers, roleOf } from '../server/peers/known-members.ts';
import type { PeerCalls, PeerTransport } from '../server/peers/peer-transport.ts';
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
  /** The unlisted senders whose member lists the role already reflects. */
  readonly #consulted = new Set<bigint>();
  /** The responses that the role rests on. They are kept, so that an older list never replaces a newer one. */
  #responses: readonly KnownMembers[] = [];
  /** Monotonic time of the next request for the role; Infinity while one is in flight. */
  #nextRequestMs = 0;

  constructor(deps: RejoiningWatchDeps, mark: RejoiningOptions | undefined) {
    this.#deps = deps;
    this.#isMarked = mark !== undefined;
    this.#needsRole = mark?.rollbackTerm !== undefined;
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
  heardFrom(id: bigint): void {
    if (!this.#needsRole && !this.#isUnlisted(id)) return;
    if (this.#deps.clock.monotonicMs() >= this.#nextRequestMs) void this.#requestRole(id);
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
    this.#consulted.clear();
    this.#responses = [];
    directory.remove('rejoining');
  }

  /** The role came from a list without this sender, so that list may have been outdated. */
  #isUnlisted(sender: bigint): boolean {
    if (!this.#deps.raft.isRejoining || this.#consulted.has(sender)) return false;
    const known = this.#knownPeers();
    return known.length > 0 && !known.some(({ id }) => id === sender);
  }

  #knownPeers(): Member[] {
    const { raft, cluster, contacts } = this.#deps;
    return [...contacts, ...cluster.members()].filter(({ id }) => id !== raft.id);
  }

  async #requestRole(sender: bigint): Promise<void> {
    const { raft, transport, calls, clock } = this.#deps;
    this.#nextRequestMs = Infinity;
    const urls = [...this.#knownPeers().map(({ peerURLs }) => peerURLs), transport.remoteUrls(sender) ?? []];
    const outcomes = await Promise.all(urls.map((each) => calls.members(each).catch(() => undefined)));
    this.#nextRequestMs = clock.monotonicMs() + RETRY_MS;
    const responses = outcomes.filter((response) => response !== undefined);
    const self = responses.flatMap(({ members }) => members).find(({ id }) => id === raft.id);
    // The sender may be a removed member with an even older list, so replacing a role needs every response.
    const isComplete = responses.length === outcomes.length;
    if (self === undefined || !raft.isRejoining || !(this.#needsRole || isComplete)) return;
    if (isComplete) this.#consulted.add(sender);
    this.#needsRole = false;
    this.#responses = [...this.#responses, ...responses];
    raft.setRejoiningRole(roleOf(self, this.#responses));
  }
}
