/** One direction of a simulated link, which carries the bytes of TCP connections under a LinkCondition. */
import type { Socket } from 'node:net';
import Denque from 'denque';
import type { Random } from '#core/base/random.ts';

export interface LinkCondition {
  /** `hold` delays all bytes until it is lifted. `drop` loses the bytes, which eventually breaks the connection. */
  readonly blocked?: 'hold' | 'drop';
  readonly delayMs?: number;
  /** The maximum random extra delay of a chunk. Chunks stay in order. */
  readonly jitterMs?: number;
  /** Shared by the connections that are sending. */
  readonly bytesPerSecond?: number;
  /** The probability that TCP must retransmit a chunk, which delays it and all later ones. */
  readonly lossChance?: number;
}

export const CLEAR: LinkCondition = {};

/** Above this many undelivered bytes the sender has to wait, as for TCP's window. */
const WINDOW_BYTES = 1024 * 1024;
/** Linux grows the window on a link with latency, by default up to about this size. */
const HIGH_LATENCY_WINDOW_BYTES = 4 * 1024 * 1024;
const RETRANSMIT_MS = 200;
const RETRANSMIT_JITTER_MS = 400;

/** All bytes from one party to another, over any number of connections. */
export class Flow {
  readonly #random: Random;
  readonly #distanceMs: number;
  readonly #pipes = new Set<Pipe>();
  #condition: LinkCondition = CLEAR;

  /** `distanceMs` is the one-way delay without faults. A condition's delay adds to it. */
  constructor(random: Random, distanceMs = 0) {
    this.#random = random;
    this.#distanceMs = distanceMs;
  }

  get condition(): LinkCondition {
    return this.#condition;
  }

  set condition(condition: LinkCondition) {
    const isLimitLifted = this.#condition.bytesPerSecond !== undefined && condition.bytesPerSecond === undefined;
    this.#condition = condition;
    if (isLimitLifted) for (const pipe of this.#pipes) pipe.sendQueued();
    if (condition.blocked !== undefined) return;
    for (const pipe of this.#pipes) pipe.unblocked();
  }

  get blocked(): boolean {
    return this.#condition.blocked !== undefined;
  }

  get delayMs(): number {
    return this.#distanceMs + (this.#condition.delayMs ?? 0);
  }

  get windowBytes(): number {
    return this.#distanceMs > 0 && this.#condition.bytesPerSecond === undefined
      ? HIGH_LATENCY_WINDOW_BYTES
      : WINDOW_BYTES;
  }

  /** Carries the bytes of `source` to `sink`, and its end. A dialer's first bytes wait for TCP's handshake. */
  join(source: Socket, sink: Socket, isDialer: boolean): Pipe {
    const startMs = performance.now() + (isDialer ? 2 * this.#distanceMs : 0);
    const pipe = new Pipe(this, source, sink, startMs, () => this.#pipes.delete(pipe));
    this.#pipes.add(pipe);
    return pipe;
  }

  /** How long a chunk of `bytes` occupies the connection of `sender`. */
  sendMs(sender: Pipe, bytes: number): number {
    const { jitterMs = 0, bytesPerSecond, lossChance = 0 } = this.#condition;
    const sharing = (): number => [...this.#pipes].filter((pipe) => pipe === sender || pipe.isSending).length;
    const wireMs = bytesPerSecond === undefined ? 0 : (bytes / bytesPerSecond) * 1000 * sharing();
    const isLost = lossChance > 0 && this.#random.fraction() < lossChance;
    const againMs = isLost ? RETRANSMIT_MS + this.#random.fraction() * RETRANSMIT_JITTER_MS : 0;
    return wireMs + this.#random.fraction() * jitterMs + againMs;
  }
}

interface Chunk {
  readonly dueMs: number;
  /** `end`: no more follows; `reset`: the connection broke. */
  readonly content: Buffer | 'end' | 'reset';
}

/** One direction of one connection. */
export class Pipe {
  readonly #flow: Flow;
  readonly #source: Socket;
  readonly #sink: Socket;
  readonly #gone: () => void;
  readonly #chunks = new Denque<Chunk>();
  #heldBytes = 0;
  /** When the last chunk has left the sender. The link's delay follows, and overlaps with later chunks. */
  #sentMs: number;
  /** Bytes were lost: what comes after them must not arrive. */
  #torn = false;
  #timer: NodeJS.Timeout | undefined;
  #draining = false;

  constructor(flow: Flow, source: Socket, sink: Socket, startMs: number, gone: () => void) {
    this.#flow = flow;
    this.#source = source;
    this.#sink = sink;
    this.#sentMs = startMs;
    this.#gone = gone;
    source.on('data', (chunk: Buffer) => this.#take(chunk));
    source.on('end', () => this.#take('end'));
    source.on('close', (hadError) => this.#take(hadError ? 'reset' : 'end'));
    sink.on('drain', () => {
      this.#draining = false;
      this.#pump();
    });
    sink.on('close', gone);
  }

  get isSending(): boolean {
    return this.#sentMs > performance.now();
  }

  /** Drops all later bytes, without a notice to either side. */
  discard(): void {
    this.#torn = true;
  }

  /** A full window would otherwise keep a slow link's rate for minutes after the fault. */
  sendQueued(): void {
    this.#sentMs = Math.min(this.#sentMs, performance.now());
    for (let left = this.#chunks.length; left > 0; left--) {
      const { dueMs, content } = this.#chunks.shift() as Chunk;
      this.#chunks.push({ dueMs: Math.min(dueMs, this.#sentMs + this.#flow.delayMs), content });
    }
  }

  unblocked(): void {
    if (this.#torn) this.#break();
    else this.#pump();
  }

  #take(content: Chunk['content']): void {
    const flow = this.#flow;
    const bytes = typeof content === 'string' ? 0 : content.length;
    if (flow.condition.blocked === 'drop') this.discard();
    if (this.#torn) return;
    this.#sentMs = Math.max(this.#sentMs, performance.now()) + flow.sendMs(this, bytes);
    this.#chunks.push({ dueMs: this.#sentMs + flow.delayMs, content });
    this.#heldBytes += bytes;
    if (this.#heldBytes > flow.windowBytes) this.#source.pause();
    if (this.#timer === undefined) this.#pump();
  }

  #pump(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (;;) {
      const chunk = this.#chunks.peekFront();
      if (chunk === undefined || this.#flow.blocked || this.#draining) return;
      const waitMs = chunk.dueMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#pump(), waitMs);
        return;
      }
      this.#chunks.shift();
      this.#deliver(chunk.content);
    }
  }

  #deliver(content: Chunk['content']): void {
    if (content === 'reset') return this.#break();
    if (content === 'end') {
      this.#sink.end();
      return;
    }
    this.#heldBytes -= content.length;
    if (this.#source.isPaused() && this.#heldBytes <= this.#flow.windowBytes) this.#source.resume();
    if (!this.#sink.destroyed) this.#draining = !this.#sink.write(content);
  }

  #break(): void {
    clearTimeout(this.#timer);
    this.#source.resetAndDestroy();
    this.#sink.resetAndDestroy();
    this.#gone();
  }
}
