/**
 * The single log that all members apply. Every process must apply the same entry at an index, before and after crashes,
 * so a lost acknowledged entry shows up as a different entry at its index. Every entry must also stem from a request.
 */
import { equalBytes } from '#core/base/bytes.ts';
import { decodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { type Applied, describeEntry, ReferenceMember } from '../model/reference-member.ts';
import { require } from '../world/violation.ts';

/** A request that a client has sent. */
interface Invoked {
  readonly request: Uint8Array;
  /** The client learned that the request never reached the server. */
  refused: boolean;
}

export class CommittedLog {
  readonly reference: ReferenceMember;
  /** By tag. */
  readonly #invoked = new Map<number, Invoked>();
  readonly #applied = new Map<number, Applied>();
  #lastTerm = 0;

  constructor(ttlSecondsMin: number) {
    this.reference = new ReferenceMember(ttlSecondsMin);
  }

  invoked(tag: number, request: Uint8Array): void {
    this.#invoked.set(tag, { request, refused: false });
  }

  refused(tag: number): void {
    const invoked = this.#invoked.get(tag);
    if (invoked !== undefined) invoked.refused = true;
    require(!this.#applied.has(tag), 'refused, yet applied', () => `request #${tag}`);
  }

  appliedOf(tag: number): Applied | undefined {
    return this.#applied.get(tag);
  }

  /** Call before a process applies `entry`. Returns its result if no process has applied it before. */
  add(entry: Entry): Applied | undefined {
    const known = this.reference.knows(entry);
    if (known === true) return undefined;
    const { index } = this.reference;
    require(known === undefined, 'log agreement', () => `${describeEntry(entry)} replaces a different entry`);
    require(entry.index === index + 1, 'gap in the log', () => `${describeEntry(entry)} follows index ${index}`);
    require(entry.term >= this.#lastTerm, 'terms go back', () =>
      `${describeEntry(entry)} follows term ${this.#lastTerm}`);
    this.#lastTerm = entry.term;
    const applied = this.reference.apply(entry);
    if (applied.tag !== undefined) this.#addTagged(applied.tag, applied, entry);
    return applied;
  }

  #addTagged(tag: number, applied: Applied, entry: Entry): void {
    const invoked = this.#invoked.get(tag);
    require(invoked !== undefined, 'invented', () => `no client requested ${describeEntry(entry)}`);
    require(!invoked.refused, 'refused, yet applied', () => describeEntry(entry));
    require(!this.#applied.has(tag), 'applied twice', () => describeEntry(entry));
    const { put, deleteRange, txn, compaction } = decodeInternalRaftRequest(entry.data);
    const request = put ?? deleteRange ?? txn ?? compaction;
    const isSame = request !== undefined && equalBytes(request, invoked.request);
    require(isSame, 'altered', () => `${describeEntry(entry)} differs from its request`);
    this.#applied.set(tag, applied);
  }
}
