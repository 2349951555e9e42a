/**
 * Finds members whose results differ from the others', and decides who is at fault.
 *
 * Each member regularly sends its peers the digest of the entries that it has applied since its last report. A mismatch
 * between members that were not known to agree before those entries is only reported (agreement.ts). Any other mismatch
 * starts an inquiry about that range of entries:
 *
 * 1. Each member that is in a mismatch verifies its files. One that finds damage restarts to repair itself, and so leaves the inquiry.
 * 2. Once the others have found none, a member that differs from a majority of the voters replaces its state with
 *    theirs, provided that it was known to agree with one of them.
 * 3. Without such a majority, the members raise the CORRUPT alarm and repair nothing.
 */
import { AlarmType } from '#core/gen/rpc.ts';
import { UNKNOWN_MEMBER } from '../background/corruption-rules.ts';
import type { Server } from '../core.ts';
import type { Agreement } from './agreement.ts';
import type { ApplyDigests } from './apply-digests.ts';
import { raiseCorruptAlarm } from './corrupt-alarm.ts';
import { sendNote, type Note, type ReceivedNote } from '../peers/notes.ts';

/** Reports that wait until this member has applied their entries. The oldest are dropped. */
const WAITING_MAX = 64;
/** An inquiry collects responses for this many ticks. A peer that is silent for as long is left out. */
const RESPONSE_TICKS = 4;

export interface DivergenceCheckDeps extends Pick<
  Server,
  'alarms' | 'cluster' | 'core' | 'logger' | 'memberId' | 'transport'
> {
  readonly digests: ApplyDigests;
  readonly agreement: Agreement;
  /** Verifies this member's files at full speed. Resolves to true if it completed and found no damage. */
  readonly verify: () => Promise<boolean>;
  /** This member's results differ from those of the voters in `majority`. */
  readonly onOutvoted: (fault: string, majority: readonly bigint[]) => void;
}

interface RangeDigest {
  readonly from: number;
  readonly to: number;
  readonly digest: number;
}

interface Inquiry extends RangeDigest {
  readonly startTick: number;
  readonly responses: Map<bigint, ReceivedNote & { readonly tick: number }>;
}

export class DivergenceCheck {
  /** Inquiries that this member has started. */
  mismatches = 0;
  readonly #deps: DivergenceCheckDeps;
  #tick = 0;
  #reportedTo = 0;
  #waiting: ReceivedNote[] = [];
  #inquiry: Inquiry | undefined;
  /** The range that each peer asked about last. The digests of a busy member soon move past it. */
  readonly #asked = new Map<bigint, RangeDigest>();
  /** A verification that began after this entry found no damage. */
  #verifiedIndex = -1;
  #isVerifying = false;
  #hasInherited = false;

  constructor(deps: DivergenceCheckDeps) {
    this.#deps = deps;
  }

  /** Whether this member's state may be wrong. */
  get isInDoubt(): boolean {
    return this.#inquiry !== undefined && this.#majority(this.#inquiry)?.includes(this.#deps.memberId) !== true;
  }

  tick(): void {
    const { digests } = this.#deps;
    this.#tick++;
    const [from, to] = [Math.max(this.#reportedTo, digests.first), digests.last];
    if (to > from) this.#broadcast({ kind: 'digest', from, to, digest: digests.between(from, to) ?? 0 });
    this.#reportedTo = to;
    for (const report of this.#waiting.splice(0)) this.#compare(report);
    if (this.#inquiry !== undefined) this.#pursue(this.#inquiry);
  }

  receive(note: ReceivedNote): void {
    this.#deps.agreement.receive(note);
    if (note.kind === 'digest') return this.#compare(note);
    if (note.kind === 'digest query') this.#respond(note);
    const inquiry = this.#inquiry;
    if (inquiry?.from !== note.from || inquiry.to !== note.to) return;
    if (note.kind === 'no digest') inquiry.responses.delete(note.sender);
    else inquiry.responses.set(note.sender, { ...note, tick: this.#tick });
  }

  #compare(report: ReceivedNote): void {
    const { digests } = this.#deps;
    const { from, to } = report;
    if (to > digests.last) this.#waiting = [...this.#waiting.slice(1 - WAITING_MAX), report];
    const digest = digests.between(from, to);
    if (digest === undefined) return;
    if (!this.#hadAgreed(report)) this.#deps.agreement.resultsCompared(report, digest === report.digest);
    if (digest !== report.digest) this.#mismatched(report, digest);
  }

  /** Whether the sender was known to agree with this member before the entries of its note. */
  #hadAgreed({ from, baselines }: ReceivedNote): boolean {
    return this.#deps.agreement.agreedBy(from, baselines);
  }

  #mismatched(note: ReceivedNote, digest: number): void {
    const { sender, from, to } = note;
    if (this.#hadAgreed(note)) return this.#inquire({ from, to, digest }, sender);
    // Damage may explain an inherited difference too. That difference recurs, so it gets only one verification.
    if (!this.#hasInherited) this.#verifyAfter(to);
    this.#hasInherited = true;
  }

  #respond(query: ReceivedNote): void {
    const { sender, from, to, baselines } = query;
    const { digests } = this.#deps;
    if (to > digests.last) return;
    const known = [this.#asked.get(sender), this.#inquiry].find((range) => range?.from === from && range.to === to);
    const digest = known?.digest ?? digests.between(from, to);
    if (digest === undefined) return this.#send(sender, { kind: 'no digest', from, to });
    this.#asked.set(sender, { from, to, digest });
    // A release without baselines would act on an inherited difference. It waits as long as a response is not affirmed.
    const mayAffirm = baselines !== undefined;
    if (digest !== query.digest) {
      this.#mismatched(query, digest);
      if (mayAffirm) this.#verifyAfter(to);
    }
    const isAffirmed = mayAffirm && this.#verifiedIndex >= to;
    this.#send(sender, { kind: 'digest response', from, to, digest, isAffirmed });
  }

  #inquire(range: RangeDigest, peer: bigint): void {
    const { alarms, logger } = this.#deps;
    if (this.#inquiry !== undefined || alarms.list(AlarmType.CORRUPT).length > 0) return;
    this.mismatches++;
    this.#inquiry = { ...range, startTick: this.#tick, responses: new Map() };
    const fields = { 'peer-id': peer.toString(16), 'first-index': range.from + 1, 'last-index': range.to };
    logger.error('another member got different results from the same entries; verifying the data', fields);
  }

  #pursue(inquiry: Inquiry): void {
    const { from, to, digest, startTick, responses } = inquiry;
    this.#verifyAfter(to);
    const isVerified = this.#verifiedIndex >= to;
    for (const peer of this.#deps.transport.peers()) {
      // A query also counts as a response: see #respond().
      const isAffirmed = isVerified && responses.get(peer)?.baselines !== undefined;
      this.#send(peer, { kind: 'digest query', from, to, digest, isAffirmed });
    }
    for (const [id, { tick }] of responses) if (this.#tick - tick > RESPONSE_TICKS) responses.delete(id);
    if (!isVerified || this.#tick - startTick < RESPONSE_TICKS) return;
    const differing = [...responses.values()].filter((response) => response.digest !== digest);
    if (differing.some(({ isAffirmed }) => !isAffirmed)) return;
    this.#inquiry = undefined;
    const diverged = differing.filter((response) => this.#hadAgreed(response));
    if (diverged.length === 0) return;
    const majority = this.#majority(inquiry);
    if (majority === undefined) return this.#raiseAlarm(inquiry);
    if (differing.every(({ sender }) => !majority.includes(sender))) return;
    // This majority differed all along, so it says nothing about the new difference.
    if (diverged.every(({ sender }) => !majority.includes(sender))) return this.#raiseAlarm(inquiry);
    this.#deps.onOutvoted(`the results of entries ${from + 1} to ${to} differ from those of the majority`, majority);
  }

  /** The voters with the same digest, if they are more than half of all voters. */
  #majority({ digest, responses }: Inquiry): bigint[] | undefined {
    const { cluster, memberId } = this.#deps;
    const voters = cluster.voters().map(({ id }) => id);
    const digestOf = (id: bigint): number | undefined => (id === memberId ? digest : responses.get(id)?.digest);
    const groups = Map.groupBy(voters, digestOf);
    groups.delete(undefined);
    return [...groups.values()].find((group) => group.length > voters.length / 2);
  }

  #verifyAfter(index: number): void {
    if (this.#isVerifying || this.#verifiedIndex >= index) return;
    const { digests, verify } = this.#deps;
    const { last } = digests;
    this.#isVerifying = true;
    void verify().then((isSound) => {
      this.#isVerifying = false;
      if (isSound) this.#verifiedIndex = last;
    });
  }

  #raiseAlarm({ from, to }: Inquiry): void {
    const { core, logger } = this.#deps;
    const fields = { 'first-index': from + 1, 'last-index': to };
    logger.error('members got different results, and no majority agrees; raising the CORRUPT alarm', fields);
    raiseCorruptAlarm(core, UNKNOWN_MEMBER).catch((error: unknown) =>
      logger.warn('failed to raise an alarm', { alarm: 'CORRUPT', error: String(error) }),
    );
  }

  #broadcast(note: Note): void {
    for (const peer of this.#deps.transport.peers()) this.#send(peer, note);
  }

  #send(peer: bigint, note: Note): void {
    sendNote(this.#deps, peer, { ...note, baselines: this.#deps.agreement.baselines });
  }
}
