/** Periodically measures the round-trip time and clock offset to a peer (etcd-behaviour §5.4 /raft/probing). */
import { messageOf } from '#core/base/thrown.ts';
import { EMPTY } from '#core/base/bytes.ts';
import type { RoundTrip } from '#server/peers/peer-transport.ts';
import { Connections } from './dialer.ts';
import { hexId } from './headers.ts';
import type { PeerContext } from './peer-context.ts';
import type { UrlPicker } from './url-picker.ts';

/** Weight of a new sample in the smoothed round trip. */
const SAMPLE_WEIGHT = 1 / 8;
/** Above this offset, the two members visibly disagree on the expiry of leases and auth tokens. */
const CLOCK_DIFFERENCE_WARN_MS = 1000;

export class Prober {
  readonly #context: PeerContext;
  readonly #peer: bigint;
  readonly #urls: UrlPicker;
  readonly #connections = new Connections(1);
  readonly #abort = new AbortController();
  #cancelNext: () => void = () => {};
  #smoothedMs: number | undefined;
  #isHealthy = false;
  #probes = 0;
  #lost = 0;
  #clockAheadMs = 0;

  constructor(context: PeerContext, peer: bigint, urls: UrlPicker) {
    this.#context = context;
    this.#peer = peer;
    this.#urls = urls;
  }

  get roundTrip(): RoundTrip {
    return {
      smoothedMs: this.#smoothedMs,
      isHealthy: this.#isHealthy,
      probes: this.#probes,
      lost: this.#lost,
      clockAheadMs: this.#clockAheadMs,
    };
  }

  start(): void {
    const { clock, timing } = this.#context;
    this.#cancelNext = clock.after(timing.probeMs, () => {
      void this.#probe();
    });
  }

  stop(): void {
    this.#cancelNext();
    this.#abort.abort();
    this.#connections.close();
  }

  async #probe(): Promise<void> {
    const { clock, dialer, timing } = this.#context;
    const address = this.#urls.pick();
    this.#probes++;
    try {
      if (address === undefined) throw new Error('no usable URL');
      const request = {
        method: 'GET' as const,
        path: '/raft/probing',
        headers: {},
        connections: this.#connections,
        isRepeatable: true,
      };
      const startedMs = clock.monotonicMs();
      const startedWallMs = clock.wallMs();
      const response = await dialer.exchange(address, request, EMPTY, timing.responseMs, this.#abort.signal);
      if (response.status !== 200) throw new Error(`the peer answered ${response.status}`);
      const health: unknown = JSON.parse(response.body.toString('utf8'));
      this.#onResponse(health, startedWallMs, clock.monotonicMs() - startedMs);
    } catch (error) {
      this.#failed(error);
    }
    if (!this.#abort.signal.aborted) this.start();
  }

  #onResponse(health: unknown, startedWallMs: number, roundTripMs: number): void {
    const { logger, metrics } = this.#context;
    const { OK, Now } = health as { OK?: unknown; Now?: unknown };
    if (OK !== true) throw new Error('the peer says that it is not well');
    const theirs = typeof Now === 'string' ? Date.parse(Now) : NaN;
    const smoothed = this.#smoothedMs ?? roundTripMs;
    this.#smoothedMs = smoothed + (roundTripMs - smoothed) * SAMPLE_WEIGHT;
    this.#isHealthy = true;
    if (!Number.isNaN(theirs)) this.#clockAheadMs = theirs - (startedWallMs + roundTripMs / 2);
    metrics.peerRoundTripTime.with(hexId(this.#peer)).observe(this.#smoothedMs / 1000);
    // The peer may have read its clock at any time within the round trip.
    if (Math.abs(this.#clockAheadMs) - roundTripMs / 2 > CLOCK_DIFFERENCE_WARN_MS) {
      const aheadMs = Math.round(this.#clockAheadMs);
      logger.warn('the clocks differ', { 'peer-id': hexId(this.#peer), 'peer-ahead-ms': aheadMs });
    }
  }

  #failed(error: unknown): void {
    if (this.#abort.signal.aborted) return;
    this.#lost++;
    this.#isHealthy = false;
    const text = messageOf(error);
    this.#context.logger.debug('probe failed', { 'peer-id': hexId(this.#peer), error: text });
  }
}
