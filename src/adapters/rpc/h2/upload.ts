/**
 * The memory of a request message that exceeds the stream's window. The stream withholds its window while the message
 * waits for a permit, so the rest stays with the client, and the connection's other calls continue.
 */
import type { Lane, Permit } from '#server/callers/lane.ts';
import { REQUEST_COPIES } from '#server/callers/memory-pool.ts';

export class Upload {
  #permit: Permit | undefined;
  readonly #leave: (() => void) | undefined;

  /** The callbacks are called only after a wait. */
  constructor(lane: Lane, connection: unknown, messageBytes: number, onGranted: () => void, onRefused: () => void) {
    const bytes = REQUEST_COPIES * messageBytes;
    this.#permit = lane.tryAcquire(bytes, connection);
    if (this.#permit !== undefined) return;
    this.#leave = lane.enqueue(
      bytes,
      { connection, cancelled: false },
      (permit) => {
        this.#permit = permit;
        onGranted();
      },
      onRefused,
    );
  }

  get isWaiting(): boolean {
    return this.#permit === undefined;
  }

  get bytes(): number {
    return this.#permit?.bytes ?? 0;
  }

  close(): void {
    this.#leave?.();
    this.#permit?.release();
  }
}
