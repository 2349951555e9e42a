/**
 * Shares the connection's flow control window and the room in its socket between the streams that have something queued: one
 * frame each, in turn. One that is alone may write many at once.
 */

import { Queue } from '../../base/queue.ts';
import { WINDOW_DEFAULT } from './protocol.ts';

export interface QueuedSender {
  /** In the scheduler's queue; kept by the scheduler. */
  isScheduled: boolean;
  /** What it has queued. */
  readonly backlogBytes: number;
  /** Writes one frame, or several where no other stream waits, of at most `windowBytes`, and returns how much of the window it took. */
  writeSome(windowBytes: number): number;
  /** Has something queued and its own window is open. */
  canSend(): boolean;
  /** Called after a turn in which writeSome was called. */
  afterSending(): void;
}

export class SendScheduler {
  /** The connection's send window in bytes. */
  window = WINDOW_DEFAULT;
  readonly #ready = new Queue<QueuedSender>();
  readonly #touched: QueuedSender[] = [];

  get hasReady(): boolean {
    return this.#ready.size > 0;
  }

  /** What the stream has queued whose turn it is. */
  get nextBytes(): number {
    return this.#ready.peek()?.backlogBytes ?? 0;
  }

  add(sender: QueuedSender): void {
    if (sender.isScheduled || !sender.canSend()) return;
    sender.isScheduled = true;
    this.#ready.push(sender);
  }

  /** Writes until `room` returns false, the window is closed, or nothing is left. Returns how many turns the streams had. */
  pump(room: () => boolean): number {
    let turns = 0;
    while (this.window > 0 && room()) {
      const sender = this.#ready.shift();
      if (sender === undefined) break;
      sender.isScheduled = false;
      this.window -= sender.writeSome(this.window);
      turns++;
      this.#touched.push(sender);
      this.add(sender);
    }
    for (const sender of this.#touched.splice(0)) sender.afterSending();
    return turns;
  }
}
