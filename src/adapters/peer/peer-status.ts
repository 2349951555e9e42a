/** Tracks whether a peer is active, and since when. */
import type { PeerContext } from './peer-context.ts';
import { hexId } from './headers.ts';

/** Evidence that a peer is alive: an open stream, which times out if silent, or a successful pipeline request. */
export type SignOfLife = 'msgapp' | 'message' | 'pipeline';

export class PeerStatus {
  readonly #context: PeerContext;
  readonly #id: string;
  readonly #signs = new Set<SignOfLife>();
  #since: number | undefined;
  /** Why the message stream is down; undefined while it is up. Heartbeats and votes arrive on that stream. */
  #problem: string | undefined = 'connecting';
  /** Whether the outage has been logged, so that it is logged once and not on every retry. */
  #isReported = false;

  constructor(context: PeerContext, id: bigint) {
    this.#context = context;
    this.#id = hexId(id);
    this.#gauge().set(0);
  }

  /** The monotonic time at which the peer became active; undefined while it is inactive. */
  get activeSince(): number | undefined {
    return this.#since;
  }

  get problem(): string | undefined {
    return this.#problem;
  }

  seen(sign: SignOfLife): void {
    if (sign === 'message') this.#problem = undefined;
    this.#signs.add(sign);
    this.#isReported = false;
    if (this.#since !== undefined) return;
    this.#since = this.#context.clock.monotonicMs();
    this.#gauge().set(1);
    this.#context.logger.info('peer became active', { 'peer-id': this.#id });
  }

  /** `isSilent` is false if the peer responded but refused the stream. The pipeline may still reach it. */
  lost(sign: SignOfLife, reason: string, isSilent = true): void {
    if (sign === 'message') this.#problem = reason;
    this.#signs.delete(sign);
    // An earlier successful pipeline request is no evidence once the peer has fallen silent.
    if (isSilent) this.#signs.delete('pipeline');
    if (this.#signs.size > 0) return;
    if (!this.#isReported) {
      this.#isReported = true;
      this.#context.logger.warn('peer is inactive', { 'peer-id': this.#id, channel: sign, error: reason });
    }
    if (this.#since === undefined) return;
    this.#since = undefined;
    this.#gauge().set(0);
    this.#context.metrics.disconnectedPeers.with(this.#local, this.#id).inc();
  }

  /** Call when the peer is removed. */
  close(): void {
    this.#since = undefined;
    this.#signs.clear();
    this.#gauge().set(0);
  }

  get #local(): string {
    return hexId(this.#context.self.id);
  }

  #gauge() {
    return this.#context.metrics.activePeers.with(this.#local, this.#id);
  }
}
