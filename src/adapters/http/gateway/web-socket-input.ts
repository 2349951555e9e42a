/** The messages of a WebSocket, as a request body. `ws` buffers an incomplete message, so a large one waits for its memory. */
import { on } from 'node:events';
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import type { Permit } from '#server/callers/lane.ts';
import type { ExchangeMemory } from '../exchange-memory.ts';

const LINE_END = Buffer.from('\n');
/** Backpressure: the socket is paused above this number of unread messages. */
const UNREAD_MAX = 1;
const UNRESERVED_BYTES_MAX = 64 * 1024;
const CONTROL_HEADER_BYTES = 6;

export class WebSocketInput implements AsyncIterable<Uint8Array> {
  readonly #client: WebSocket;
  readonly #held: ExchangeMemory;
  readonly #messageBytesMax: number;
  readonly #messages: AsyncIterable<[Buffer]>;
  #unread = 0;
  #unreadBytes = 0;
  #unfinishedBytes = 0;
  /** Ends with its message, because the gateway then waits for memory of the same lane. */
  #reservation: Permit | undefined;
  /** Once the body has ended, further messages are dropped. */
  #isEnded = false;

  /** Subscribes immediately, so that no message is lost before the body is read. */
  constructor(client: WebSocket, socket: Socket, held: ExchangeMemory, messageBytesMax: number) {
    this.#client = client;
    this.#held = held;
    this.#messageBytesMax = messageBytesMax;
    this.#messages = on(client, 'message', { close: ['close'] }) as AsyncIterable<[Buffer]>;
    // `ws` parses a chunk between these two listeners.
    socket.prependListener('data', ({ length }: Buffer) => {
      this.#unfinishedBytes += length;
      held.movedBytes += length;
    });
    socket.on('data', () => this.#regulate());
    client.on('message', ({ length }: Buffer) => {
      this.#unfinishedBytes = 0;
      if (this.#isEnded) return;
      this.#unread++;
      this.#unreadBytes += length;
    });
    const skip = ({ length }: Buffer): void => {
      this.#unfinishedBytes = Math.max(0, this.#unfinishedBytes - CONTROL_HEADER_BYTES - length);
    };
    client.on('ping', skip).on('pong', skip);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for await (const [data] of this.#messages) {
        this.#unread--;
        this.#unreadBytes -= data.length;
        this.#held.movedBytes += data.length;
        this.#regulate();
        yield data;
        yield LINE_END;
      }
    } finally {
      this.#isEnded = true;
      this.#unread = this.#unreadBytes = 0;
      this.#regulate();
    }
  }

  #regulate(): void {
    const held = this.#held;
    if (this.#unfinishedBytes <= UNRESERVED_BYTES_MAX) {
      this.#reservation?.release();
      this.#reservation = undefined;
    } else if (this.#reservation === undefined && !held.isWaiting) void this.#reserve();
    held.bufferBytes = this.#unreadBytes + Math.max(0, this.#unfinishedBytes - (this.#reservation?.bytes ?? 0));
    if (held.isWaiting || this.#unread > UNREAD_MAX) this.#client.pause();
    else if (this.#client.isPaused) this.#client.resume();
  }

  async #reserve(): Promise<void> {
    try {
      this.#reservation = await this.#held.reserve(this.#messageBytesMax);
    } catch {
      // The exchange has ended.
      return this.#client.terminate();
    }
    this.#regulate();
  }
}
