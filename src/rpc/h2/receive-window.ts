import { ConnectionError, ErrorCode } from './protocol.ts';

/** The connection-level receive window. It is replenished whenever half of it is used. */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  #leftBytes: number;

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#leftBytes = sizeBytes;
  }

  /** Accounts for a DATA frame. Returns the WINDOW_UPDATE increment to send: 0, or at least half the window. */
  take(frameBytes: number): number {
    this.#leftBytes -= frameBytes;
    if (this.#leftBytes < 0) throw new ConnectionError(ErrorCode.FlowControlError, 'more DATA than the window');
    const usedBytes = this.#sizeBytes - this.#leftBytes;
    if (usedBytes < this.#sizeBytes / 2) return 0;
    this.#leftBytes = this.#sizeBytes;
    return usedBytes;
  }
}
