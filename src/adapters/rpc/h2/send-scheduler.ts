/**
 * Shares a connection's send window and socket capacity among the streams with queued data: round-robin, one frame
 * each. A stream may write many frames at once if no other stream is waiting.
 */

import Denque from 'denque';
import { READ_BYTES_MAX } from '#server/callers/memory-pool.ts';
import { WINDOW_DEFAULT } from './protocol.ts';

export interface QueuedSender {
  /** Whether the sender is in the scheduler's queue. Only SendScheduler changes it. */
  isScheduled: boolean;
  /** Whether the client can still send too, as on a watch stream. Default: false. */
  readonly isBidirectional?: boolean;
  /** The response's size as far as it is known. A snapshot or a huge range queues little at a time. Default: the backlog. */
  readonly responseBytes?: number;
  /** Number of queued bytes. */
  readonly backlogBytes: number;
  /**
   * Writes at most `windowBytes` of payload: one frame, or several if no other stream waits. Returns the bytes written.
   */
  writeSome(windowBytes: number): number;
  /** Whether the sender has queued data and its stream window is open. */
  canSend(): boolean;
  /** Called at the end of a pump() that called writeSome(). */
  afterSending(): void;
}

export class SendScheduler {
  /** The connection's send window in bytes. */
  window = WINDOW_DEFAULT;
  /** Whether the latest pump() that wrote anything served a bidirectional stream. */
  isStreaming = false;
  readonly #ready = new Denque<QueuedSender>();
  readonly #touched: QueuedSender[] = [];
  #long: QueuedSender | undefined;

  /** 0 once nothing of that response is queued. */
  get longResponseBytes(): number {
    return this.#long === undefined ? 0 : sizeOf(this.#long);
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  /** Backlog of the next stream in the queue. */
  get nextBytes(): number {
    return this.#ready.peekFront()?.backlogBytes ?? 0;
  }

  /** Estimates the backlog of all queued streams from that of the next one. */
  get estimatedBytes(): number {
    return this.nextBytes * this.#ready.length;
  }

  add(sender: QueuedSender): void {
    if (sender.isScheduled || !sender.canSend()) return;
    sender.isScheduled = true;
    this.#ready.push(sender);
    if (sizeOf(sender) > READ_BYTES_MAX && sender.isBidirectional !== true) this.#long = sender;
  }

  /** Writes until `hasCapacity` returns false, the window closes or no data is left. Returns the number of writes. */
  pump(hasCapacity: () => boolean): number {
    let writes = 0;
    while (this.window > 0 && hasCapacity()) {
      const sender = this.#ready.shift();
      if (sender === undefined) break;
      sender.isScheduled = false;
      this.window -= sender.writeSome(this.window);
      writes++;
      this.#touched.push(sender);
      this.add(sender);
    }
    if (writes > 0) this.isStreaming = this.#touched.some((sender) => sender.isBidirectional === true);
    for (const sender of this.#touched.splice(0)) sender.afterSending();
    if (this.#long?.backlogBytes === 0) this.#long = undefined;
    return writes;
  }
}

function sizeOf({ responseBytes, backlogBytes }: QueuedSender): number {
  return responseBytes ?? backlogBytes;
}
