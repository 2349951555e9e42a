/** Holds back the messages that must not leave before everything up to their Ready is durable (raft/types.ts, Ready). */
import Denque from 'denque';
import type { Message } from '#core/gen/raftpb.ts';

interface Held {
  readonly messages: readonly Message[];
  isDurable: boolean;
}

export class Outbox {
  readonly #send: (messages: readonly Message[]) => void;
  /** In Ready order. The head of the queue is never durable. */
  readonly #held = new Denque<Held>();

  constructor(send: (messages: readonly Message[]) => void) {
    this.#send = send;
  }

  /** Sends the messages of a Ready without a write, as soon as all earlier Readys are durable. */
  follow(messages: readonly Message[]): void {
    if (messages.length === 0) return;
    if (this.#held.length === 0) this.#send(messages);
    else this.#held.push({ messages, isDurable: true });
  }

  /** Holds the messages of a Ready that is being written. Call the returned function once the write is durable. */
  hold(messages: readonly Message[]): () => void {
    const held: Held = { messages, isDurable: false };
    this.#held.push(held);
    return () => {
      held.isDurable = true;
      this.#release();
    };
  }

  #release(): void {
    for (let first = this.#held.peekFront(); first?.isDurable === true; first = this.#held.peekFront()) {
      this.#held.shift();
      if (first.messages.length > 0) this.#send(first.messages);
    }
  }
}
