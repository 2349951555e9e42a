/**
 * Asks the peers for their state, on behalf of a member that has its log and no database. Any healthy member can supply it, so
 * the repair needs no leader and no election. The member keeps storing entries and voting meanwhile.
 */
import type { Server } from '../core.ts';
import { sendNote, type ReceivedNote } from '../peers/notes.ts';

/** A peer that accepted the request counts as working on it for this many ticks after each response. */
const ACCEPTED_TICKS = 3;
/** A leader that leaves this many requests without a response is an etcd member. */
const IGNORED_MAX = 5;
/** For this long, only peers that are not known to differ are asked, if there are any. */
const SELECTIVE_TICKS = 15;
const REMINDER_TICKS = 60;

export interface StateRequestDeps extends Pick<Server, 'logger' | 'memberId' | 'transport'> {
  /** The log continues from a state at this index or a later one. */
  readonly indexMin: number;
  /** The members whose state is trusted. Default: all. */
  readonly sources: readonly bigint[] | undefined;
  /** The peers whose data is known to differ from what this member had. */
  readonly differing: readonly bigint[];
  /** undefined unless a leader has been heard from recently. */
  readonly liveLeader: () => bigint | undefined;
  /** No peer supplies a state on request, but there is a leader that sends a snapshot to a member without a log. */
  readonly onUnsupported: () => void;
}

export class StateRequest {
  readonly #deps: StateRequestDeps;
  #tick = 0;
  /** The peer that was asked last, and the tick up to which it counts as working on the request. */
  #asked: { readonly peer: bigint; readonly untilTick: number } | undefined;
  /** The consecutive requests that each peer has left without a response. */
  readonly #ignored = new Map<bigint, number>();

  constructor(deps: StateRequestDeps) {
    this.#deps = deps;
  }

  tick(): void {
    const { logger, liveLeader, onUnsupported } = this.#deps;
    if (++this.#tick % REMINDER_TICKS === 0) logger.warn('still waiting for a healthy member to supply its state');
    if (this.#asked !== undefined && this.#asked.untilTick >= this.#tick) return this.#ask(this.#asked.peer);
    const leader = liveLeader();
    if (leader !== undefined && (this.#ignored.get(leader) ?? 0) >= IGNORED_MAX) return onUnsupported();
    const peer = this.#nextPeer(leader);
    this.#asked = peer === undefined ? undefined : { peer, untilTick: 0 };
    if (peer !== undefined) this.#ask(peer);
  }

  receive({ sender, isAffirmed }: ReceivedNote): void {
    this.#ignored.delete(sender);
    if (sender !== this.#asked?.peer) return;
    this.#asked = { peer: sender, untilTick: isAffirmed ? this.#tick + ACCEPTED_TICKS : 0 };
    // A peer has accepted the request, so the requests that an etcd leader ignored no longer count.
    if (isAffirmed) this.#ignored.clear();
  }

  /** The connected peers take turns. So does a leader that joined after this member last applied an entry, and is no peer yet. */
  #nextPeer(leader: bigint | undefined): bigint | undefined {
    const { transport, differing } = this.#deps;
    const newcomer = leader === undefined || transport.peers().includes(leader) ? [] : [leader];
    const { sources = [...transport.peers(), ...newcomer] } = this.#deps;
    const preferred = this.#tick <= SELECTIVE_TICKS ? sources.filter((id) => !differing.includes(id)) : [];
    const peers = (preferred.length > 0 ? preferred : sources).filter(
      (id) => newcomer.includes(id) || transport.activeSince(id) !== undefined,
    );
    return peers[(peers.indexOf(this.#asked?.peer ?? 0n) + 1) % peers.length];
  }

  #ask(peer: bigint): void {
    this.#ignored.set(peer, (this.#ignored.get(peer) ?? 0) + 1);
    sendNote(this.#deps, peer, { kind: 'state request', from: this.#deps.indexMin });
  }
}
