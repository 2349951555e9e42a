/** Messages waiting for one channel to one peer, bounded by count and by size. */
import Denque from 'denque';
import type { Message } from '#core/gen/raftpb.ts';
import { messageSize } from './codec/stream-codec.ts';

export class SendQueue {
  readonly #messages = new Denque<Message>();
  readonly #countMax: number;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#messages.length;
  }

  /** Returns false if the queue is full. An empty queue accepts a message of any size. */
  push(message: Message): boolean {
    const bytes = this.#bytes + messageSize(message);
    const isFull = this.#messages.length >= this.#countMax || (bytes > this.#bytesMax && this.#messages.length > 0);
    if (isFull) return false;
    this.#messages.push(message);
    this.#bytes = bytes;
    return true;
  }

  shift(): Message | undefined {
    const message = this.#messages.shift();
    if (message !== undefined) this.#bytes -= messageSize(message);
    return message;
  }

  /** Removes about `bytesMax` of messages, and at least one unless the queue is empty. */
  take(bytesMax: number): { messages: Message[]; bytes: number } {
    const messages: Message[] = [];
    let bytes = 0;
    for (let next = this.#messages.peekFront(); next !== undefined; next = this.#messages.peekFront()) {
      const size = messageSize(next);
      if (messages.length > 0 && bytes + size > bytesMax) break;
      bytes += size;
      messages.push(next);
      this.#messages.shift();
    }
    this.#bytes -= bytes;
    return { messages, bytes };
  }

  clear(): void {
    this.#messages.clear();
    this.#bytes = 0;
  }
}
