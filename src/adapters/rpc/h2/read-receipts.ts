/**
 * Limits what a connection leaves in the kernel's send buffer, which counts against the container's memory. A stopped
 * client with a large window would keep megabytes there, and Node can neither size that buffer nor read its use.
 * The acknowledgement of a PING shows that the client has read everything before it.
 *
 * The limit applies only in a shortage. Like TCP's window, it grows while the client reads promptly.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';

/** Differs from the payload of a keepalive ping. */
export const RECEIPT_PAYLOAD: Buffer = Buffer.from('receipt!');

/** An acknowledgement within this time earns credit, which lasts as long. */
const PROMPT_MS = 500;

type Pool = Pick<MemoryPool, 'unreadBytesMax' | 'promptUnreadBytesMax'>;

export class ReadReceipts {
  readonly #pool: Pool;
  readonly #clock: Clock;
  /** Written since the last acknowledged PING. */
  #unreadBytes = 0;
  /** The part of #unreadBytes that precedes the pending PING. 0 if none is pending. */
  #askedBytes = 0;
  #askedMs = 0;
  #creditBytes = 0;
  #creditUntilMs = 0;

  constructor(pool: Pool, clock: Clock) {
    this.#pool = pool;
    this.#clock = clock;
  }

  get unreadBytesMax(): number {
    const { unreadBytesMax: bytes, promptUnreadBytesMax } = this.#pool;
    if (this.#creditBytes <= bytes || this.#clock.monotonicMs() > this.#creditUntilMs) return bytes;
    return Math.max(bytes, Math.min(this.#creditBytes, promptUnreadBytesMax));
  }

  /** While true, the connection sends no DATA. */
  get isAwaited(): boolean {
    return this.#askedBytes > 0 && this.#unreadBytes >= this.unreadBytesMax;
  }

  /** Returns whether a PING must follow these bytes. It leaves early, so that a fast client need not wait. */
  noteWritten(bytes: number): boolean {
    this.#unreadBytes += bytes;
    if (this.#askedBytes > 0 || this.#unreadBytes < this.unreadBytesMax / 2) return false;
    this.#askedBytes = this.#unreadBytes;
    this.#askedMs = this.#clock.monotonicMs();
    return true;
  }

  /** Returns whether the acknowledgement is that of the pending PING. */
  noteAck(payload: Buffer): boolean {
    if (this.#askedBytes === 0 || !payload.equals(RECEIPT_PAYLOAD)) return false;
    const nowMs = this.#clock.monotonicMs();
    this.#creditBytes = nowMs - this.#askedMs <= PROMPT_MS ? 2 * this.unreadBytesMax : 0;
    this.#creditUntilMs = nowMs + PROMPT_MS;
    this.#unreadBytes -= this.#askedBytes;
    this.#askedBytes = 0;
    return true;
  }
}
