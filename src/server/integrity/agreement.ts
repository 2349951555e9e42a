/**
 * Establishes which peers this member is known to agree with, and reports the differences that it has inherited.
 *
 * Data from etcd, an earlier release or a snapshot may already differ between members, and a majority says nothing
 * about who is right then. Equal results do not prove equal data either: a different value shows only when a txn
 * compares it. Members without a common baseline (baselines.ts) therefore compare their states:
 *
 * 1. Each sends the summary of its state at one index, its probe, and adopts any later probe. So all reach one index.
 * 2. If the summaries are equal, each computes HashKV for that index and records a baseline.
 * 3. Notes carry their sender's baselines, which shows both members whether they agree.
 *
 * Invariant: the baselines are durably forgotten before a snapshot replaces the state.
 */
import { crc32c } from '#core/base/crc32c.ts';
import { messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { Server } from '../core.ts';
import {
  EMPTY_BASELINE,
  NO_AGREEMENT,
  encodeAgreement,
  includesBaseline,
  type AgreementStore,
  type Baseline,
} from './baselines.ts';
import { sendNote, type ReceivedNote } from '../peers/notes.ts';
import { describeDifference, revisionsOf, type StateSummaries, type StateSummary } from './state-summaries.ts';

const BASELINES_MAX = 8;
/** A difference can end by itself, as when a stray lease expires, so the probe moves on this often. */
const PROBE_TICKS = 10;
const HASH_RETRY_TICKS = 60;

/** What is known about a difference. Each kind is logged once per peer and process. */
type Evidence = 'results' | 'summary' | 'hash';

export interface AgreementDeps extends Pick<Server, 'cluster' | 'disk' | 'logger' | 'memberId' | 'transport'> {
  readonly summaries: StateSummaries;
  readonly record: AgreementStore;
  /** HashKV. Revision 0 stands for the current one. */
  readonly hash: (revision: number) => Promise<number>;
  /** A hash pins a commit, which makes the database grow. */
  readonly isShortOfSpace: () => boolean;
}

export class Agreement {
  readonly #deps: AgreementDeps;
  /** The encoded record on disk; undefined after a failed write. */
  #stored: string | undefined;
  /** Newest first. */
  #baselines: readonly Baseline[];
  /** As of each peer's last note. */
  readonly #peerBaselines = new Map<bigint, readonly Baseline[]>();
  readonly #differing: Map<bigint, Set<Evidence>>;
  #probe: StateSummary | undefined;
  /** The probe that is being hashed. */
  #hashing: StateSummary | undefined;
  #tick = 0;
  /** No states are compared before this tick. */
  #resumeTick = Infinity;
  #isReplacing = false;

  constructor(deps: AgreementDeps) {
    const { baselines, differing } = deps.record.read() ?? NO_AGREEMENT;
    this.#deps = deps;
    this.#stored = encodeAgreement({ baselines, differing });
    this.#baselines = baselines;
    this.#differing = new Map(differing.map((id) => [id, new Set()]));
  }

  get baselines(): readonly Baseline[] {
    return this.#baselines;
  }

  /** The peers whose data differs, and is not known to have been equal. */
  get differing(): bigint[] {
    return [...this.#differing.keys()].filter((id) => !this.#deps.cluster.isRemoved(id));
  }

  get agreed(): bigint[] {
    return this.#deps.transport.peers().filter((id) => this.agreedBy(Infinity, this.#peerBaselines.get(id)));
  }

  /** Whether this member and one with these baselines were known to agree at `index` or before. */
  agreedBy(index: number, theirs: readonly Baseline[] | undefined): boolean {
    return this.#baselines.some((own) => own.index <= index && includesBaseline(theirs, own));
  }

  /** Call once the member serves. Until then its state may be one that the leader is about to replace. */
  start(): void {
    this.#resumeTick = 0;
    this.#query();
  }

  /** Call before a replacement of the state becomes durable. If this throws, the state must not be replaced. */
  beforeReplacement(): void {
    this.#store([]);
    this.#baselines = [];
    this.#probe = this.#hashing = undefined;
    this.#isReplacing = true;
  }

  replaced(by: 'empty state' | 'snapshot'): void {
    this.#baselines = by === 'empty state' ? [EMPTY_BASELINE] : [];
    if (by === 'snapshot') this.#differing.clear();
    this.#isReplacing = false;
  }

  tick(): void {
    if (++this.#tick % PROBE_TICKS === 0) this.#probe = this.#hashing;
    this.#query();
    this.save();
  }

  /** A lost update is safe: the members compare their states again. */
  save(): void {
    const { disk, transport, logger } = this.#deps;
    if (disk.isStalled || transport.peers().length === 0) return;
    try {
      this.#store(this.#baselines);
    } catch (error) {
      logger.debug('failed to record the agreement with the peers', { error: messageOf(error) });
    }
  }

  /** Call with every note. */
  receive({ kind, sender, baselines, summary }: ReceivedNote): void {
    if (baselines === undefined || this.#deps.cluster.member(sender) === undefined) return;
    this.#peerBaselines.set(sender, baselines);
    const isAgreed = this.#compareBaselines(sender, baselines);
    if (!this.#isComparing) return;
    const before = this.#probe?.index;
    if (!isAgreed && summary !== undefined) this.#compareSummary(sender, summary, baselines);
    const hasAdopted = this.#probe?.index !== before && this.#probe?.index === summary?.index;
    if (kind === 'summary query' || hasAdopted) this.#send('summary response', sender);
  }

  /** The outcome of comparing a peer's digest, for entries before which no agreement is known. */
  resultsCompared({ sender, baselines, from, to }: ReceivedNote, isEqual: boolean): void {
    if (this.agreedBy(Infinity, baselines)) return;
    if (!isEqual) this.#report(sender, 'results', `the results of entries ${from + 1} to ${to}`);
  }

  #store(baselines: readonly Baseline[]): void {
    const { differing } = this;
    const encoded = encodeAgreement({ baselines, differing });
    if (encoded === this.#stored) return;
    this.#stored = undefined;
    if (baselines.length + differing.length === 0) this.#deps.record.remove();
    else this.#deps.record.write({ baselines, differing });
    this.#stored = encoded;
  }

  get #isComparing(): boolean {
    const { disk, isShortOfSpace } = this.#deps;
    return this.#tick >= this.#resumeTick && !this.#isReplacing && !disk.isStalled && !isShortOfSpace();
  }

  #query(): void {
    const { agreed } = this;
    for (const peer of this.#deps.transport.peers())
      if (!agreed.includes(peer) && this.#isComparing) this.#send('summary query', peer);
  }

  #send(kind: 'summary query' | 'summary response', peer: bigint): void {
    this.#probe ??= this.#deps.summaries.latest;
    sendNote(this.#deps, peer, { kind, baselines: this.#baselines, summary: this.#probe });
  }

  /** Returns whether the members are known to have agreed. */
  #compareBaselines(peer: bigint, theirs: readonly Baseline[]): boolean {
    const isAgreed = this.agreedBy(Infinity, theirs);
    const [conflict] = this.#atIndexesOf(theirs);
    if (isAgreed) this.#resolve(peer);
    else if (conflict !== undefined && this.#differing.get(peer)?.has('summary') !== true)
      this.#report(peer, 'hash', `keys, values or their history (HashKV) at entry ${conflict.index}`);
    return isAgreed;
  }

  #atIndexesOf(theirs: readonly Baseline[]): Baseline[] {
    return this.#baselines.filter((own) => theirs.some(({ index }) => index === own.index));
  }

  #compareSummary(peer: bigint, theirs: StateSummary, baselines: readonly Baseline[]): void {
    const { summaries } = this.#deps;
    const own = theirs.index === this.#probe?.index ? this.#probe : summaries.at(theirs.index);
    if (this.#hashing === undefined && theirs.index > (this.#probe?.index ?? -1)) this.#probe = own;
    if (own === undefined) return;
    const difference = describeDifference(own, theirs);
    if (difference !== '') return this.#report(peer, 'summary', difference);
    // Only a compaction can make different hashes equal.
    const { compactRevision } = revisionsOf(own);
    if (this.#atIndexesOf(baselines).some((conflict) => conflict.compactRevision === compactRevision)) return;
    const isHashed = this.#baselines.some(({ index }) => index === own.index);
    if (own === this.#probe && !isHashed && this.#hashing === undefined) void this.#hash(own);
  }

  async #hash(probe: StateSummary): Promise<void> {
    const { summaries, hash, logger, disk } = this.#deps;
    const { revision, compactRevision } = revisionsOf(probe);
    const now = revisionsOf(summaries.latest);
    // For the revision of a compaction, HashKV returns a stored hash that a restarted member does not have.
    if (now.compactRevision !== compactRevision || (revision === compactRevision && revision !== now.revision)) {
      this.#probe = undefined;
      return;
    }
    this.#hashing = probe;
    try {
      const kvHash = await hash(revision === now.revision ? 0 : revision);
      const fingerprint = crc32c(kvHash, utf8Encode(probe.counters.join()));
      if (this.#hashing === probe) this.#add({ index: probe.index, compactRevision, fingerprint });
    } catch (error) {
      // A stall suspends the comparison only while it lasts.
      if (!disk.isStalled) this.#resumeTick = this.#tick + HASH_RETRY_TICKS;
      logger.warn('failed to hash the data for a comparison with the peers', { error: messageOf(error) });
    }
    if (this.#hashing === probe) this.#hashing = undefined;
  }

  /** At the limit, drops the oldest baseline that is not the newest one in common with any peer. */
  #add(baseline: Baseline): void {
    const older = this.#baselines;
    const needed = [...this.#peerBaselines.values()].map((theirs) =>
      older.find((own) => includesBaseline(theirs, own)),
    );
    const spare = older.length < BASELINES_MAX ? undefined : older.findLast((own) => !needed.includes(own));
    this.#baselines = [baseline, ...older.filter((own) => own !== spare)].slice(0, BASELINES_MAX);
    for (const peer of this.#deps.transport.peers()) this.#send('summary query', peer);
  }

  #report(peer: bigint, evidence: Evidence, difference: string): void {
    const logged = this.#differing.get(peer) ?? new Set();
    if (this.#isReplacing || logged.has(evidence) || (evidence === 'results' && logged.size > 0)) return;
    this.#differing.set(peer, logged.add(evidence));
    this.#deps.logger.error(
      "found an inherited difference from another member's data; an operator must decide which is right",
      { 'peer-id': peer.toString(16), difference },
    );
  }

  #resolve(peer: bigint): void {
    if (this.#differing.delete(peer))
      this.#deps.logger.info('the inherited difference has ended', { 'peer-id': peer.toString(16) });
  }
}
