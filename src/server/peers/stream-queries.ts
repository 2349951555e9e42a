/**
 * GET /members over Raft's streams, for the data-loss check of an initial member whose own connections fail while its
 * peers can reach it. The messages are notes (notes.ts), which etcd ignores.
 */
import type { KnownMembers } from './known-members.ts';
import { encodeNote, type MembersNote, type ReceivedMembersNote } from './notes.ts';
import type { PeerHandler, PeerTransport } from './peer-transport.ts';

export interface StreamQueriesDeps {
  readonly memberId: bigint;
  /** Differs between the runs of a member. Responses repeat it, because one to an earlier run proves nothing. */
  readonly runId: number;
  readonly transport: Pick<PeerTransport, 'send'>;
}

export class StreamQueries {
  readonly #deps: StreamQueriesDeps;
  /** Has an entry for each peer of the last poll(). */
  readonly #responses = new Map<bigint, KnownMembers | undefined>();

  constructor(deps: StreamQueriesDeps) {
    this.#deps = deps;
  }

  /** Queries the peers, and returns their responses that have arrived since the previous call. */
  poll(ids: readonly bigint[]): Map<bigint, KnownMembers> {
    const arrived = new Map<bigint, KnownMembers>();
    for (const [id, response] of this.#responses) if (response && ids.includes(id)) arrived.set(id, response);
    this.#responses.clear();
    for (const id of ids) {
      this.#responses.set(id, undefined);
      this.#send(id, { kind: 'members query', runId: this.#deps.runId });
    }
    return arrived;
  }

  receive(note: ReceivedMembersNote, own: Pick<PeerHandler, 'members' | 'progress'>): void {
    const { sender, runId } = note;
    if (note.kind === 'members query')
      return this.#send(sender, { kind: 'members response', runId, members: own.members(), progress: own.progress() });
    const { members, progress } = note;
    // A malformed response counts as none.
    if (runId === this.#deps.runId && this.#responses.has(sender))
      this.#responses.set(sender, members && { members, progress });
  }

  #send(to: bigint, note: MembersNote): void {
    const { memberId, transport } = this.#deps;
    transport.send([encodeNote(memberId, to, note)]);
  }
}
