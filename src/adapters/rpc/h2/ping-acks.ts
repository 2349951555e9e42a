/**
 * Acknowledges PING frames: at once, except for those with which grpc-go sizes its receive windows (ADR 12).
 *
 * grpc-go counts the data between such a PING and its acknowledgement, and grows its windows to twice that, but only at
 * the highest bandwidth that it has seen. An idle member's quick acknowledgement sets a record that a busy member never
 * reaches again. The windows then stay near 64 kB, and a watch falls behind. A late acknowledgement makes them hold the
 * data of the delay.
 */
import { equalBytes } from '#core/base/bytes.ts';
import type { Clock } from '#core/ports/clock.ts';

/** The payload of those PINGs. Keepalive PINGs have another one. */
export const BDP_PING = Uint8Array.of(2, 4, 16, 16, 9, 14, 7, 7);
/** About the round trip between an overloaded member and its client. */
export const BDP_ACK_DELAY_MS = 100;

export class PingAcks {
  readonly #clock: Clock;
  readonly #send: (payload: Uint8Array) => void;
  /** Set while an acknowledgement is delayed. grpc-go waits for it, so one timer per connection is enough. */
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock, send: (payload: Uint8Array) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /** `payload` is valid during the call only. */
  acknowledge(payload: Uint8Array): void {
    if (this.#cancelTimer !== undefined || !equalBytes(payload, BDP_PING)) return this.#send(payload);
    this.#cancelTimer = this.#clock.after(BDP_ACK_DELAY_MS, () => {
      this.#cancelTimer = undefined;
      this.#send(BDP_PING);
    });
  }

  stop(): void {
    this.#cancelTimer?.();
  }
}
