/** One gateway call. To the dispatcher it looks like a call from a gRPC transport. */
import type { Lane } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { ExchangeMemory } from '../exchange-memory.ts';
import type { HttpRequest } from '../http-message.ts';
import type { GatewayCalls, GatewayReceiver, GatewayTransportCall, ResponseMessage, Segmented } from './ports.ts';
import { InvalidArgument, StatusError, type Status } from './status.ts';

/** The receiver is notified when the backlog falls to this size and to 0, as with the gRPC transports. */
const DRAIN_MARK_BYTES = 64 * 1024;
const METADATA_PREFIX = 'grpc-metadata-';
const PERMANENT_PREFIX = 'grpcgateway-';

export class GatewayCall implements GatewayTransportCall {
  /** Has no common name: as in etcd, a client certificate does not authenticate a gateway call. */
  readonly peer: GatewayTransportCall['peer'];
  readonly timeoutMs: number | undefined;
  /** Holds each segment of a response until the reader of next() releases it. */
  readonly memory: ExchangeMemory;
  /** Whether next() returns the chunks of one message. */
  isChunked = false;
  readonly #laneOf: (responseBytes: number) => Lane;
  readonly #request: HttpRequest;
  #onOver: (() => void) | undefined;
  readonly #messages: ResponseMessage[] = [];
  #backlogBytes = 0;
  #status: Status | undefined;
  #receiver: GatewayReceiver | undefined;
  #isPaused = false;
  /** Waiters in next() and readable(). */
  readonly #waiting = new Set<() => void>();

  /** The call must be closed. Throws StatusError. */
  constructor(request: HttpRequest, pool: MemoryPool, isBidirectional: boolean) {
    this.#request = request;
    this.timeoutMs = timeoutOf(request.header('grpc-timeout'));
    this.#laneOf = (bytes) => (isBidirectional ? pool.events : pool.laneOfResponse(bytes));
    this.memory = new ExchangeMemory(pool, request);
    const { connectionId: connection, isTls } = request;
    this.peer = { address: this.memory.remote, connection, isTls, commonName: undefined };
    if (request.signal.aborted) this.close();
    else request.signal.addEventListener('abort', () => this.close(), { once: true });
  }

  /** `onOver` is called once, however the call ends. Throws StatusError if it has ended already. */
  open(calls: GatewayCalls, path: string, onOver: () => void): GatewayReceiver {
    if (this.#status !== undefined) {
      onOver();
      throw new StatusError(this.#status.code, this.#status.message);
    }
    this.#onOver = onOver;
    this.#receiver = calls.open(path, this);
    return this.#receiver;
  }

  /** Returns the call's memory, and cancels it unless it has ended. */
  close(): void {
    this.memory.close();
    if (this.#status !== undefined) return;
    this.#messages.length = 0;
    this.#end({ code: 1, message: 'context canceled' });
    this.#receiver?.reset();
  }

  /** Set once the call has ended, even if messages remain unread. */
  get status(): Status | undefined {
    return this.#status;
  }

  /** The next message; undefined after the last. */
  async next(): Promise<ResponseMessage | undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) {
        const wasAbove = this.#backlogBytes > DRAIN_MARK_BYTES;
        this.#backlogBytes -= message.length;
        this.memory.isWaiting = false;
        if (this.#backlogBytes <= (wasAbove ? DRAIN_MARK_BYTES : 0)) this.#receiver?.drained();
        return message;
      }
      if (this.#status !== undefined) return undefined;
      this.memory.isWaiting = true;
      await this.#change();
    }
  }

  /** Resolves when the handler accepts more requests or the call has ended. */
  async readable(): Promise<void> {
    while (this.#isPaused && this.#status === undefined) await this.#change();
  }

  get metadata(): GatewayTransportCall['metadata'] {
    return this;
  }

  get(name: string): string | undefined {
    if (name === 'authorization') return this.#request.header(name);
    const given = this.#request.header(METADATA_PREFIX + name);
    if (given !== undefined || !name.startsWith(PERMANENT_PREFIX)) return given;
    return this.#request.header(name.slice(PERMANENT_PREFIX.length));
  }

  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  sendMessage(head: Uint8Array, tail?: Uint8Array): void {
    this.#push(tail === undefined ? [head] : [head, tail]);
  }

  sendSegments({ segments }: Segmented): void {
    this.#push(segments);
  }

  sendStatus(code: number, message: string): void {
    if (this.#status === undefined) this.#end({ code, message });
  }

  sendChunk({ segments }: Segmented): void {
    this.isChunked = true;
    this.#push(segments);
  }

  sendUnary(message: Uint8Array | Segmented): void {
    this.#push('segments' in message ? message.segments : [message]);
    this.sendStatus(0, '');
  }

  pauseReading(): void {
    this.#isPaused = true;
  }

  resumeReading(): void {
    this.#isPaused = false;
    this.#wake();
  }

  #push(segments: readonly Uint8Array[]): void {
    if (this.#status !== undefined) return;
    const message = { segments: [...segments], length: segments.reduce((sum, { length }) => sum + length, 0) };
    for (const segment of segments) this.memory.retain(segment, this.#laneOf(message.length));
    this.#messages.push(message);
    this.#backlogBytes += message.length;
    this.#wake();
  }

  #end(status: Status): void {
    this.#status = status;
    this.#onOver?.();
    this.#wake();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.add(resolve));
  }

  #wake(): void {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const resolve of waiting) resolve();
  }
}

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

function timeoutOf(text: string | undefined): number | undefined {
  if (text === undefined || text === '') return undefined;
  const unit = UNIT_MS[text.at(-1) ?? ''];
  if (unit === undefined || !/^\d+.$/.test(text)) {
    throw new StatusError(InvalidArgument, `invalid grpc-timeout: ${text}`);
  }
  return Number(text.slice(0, -1)) * unit;
}
