/** One gateway call. To the dispatcher it looks like a call from a gRPC transport. */
import { FramedBlock } from '#core/base/framed-block.ts';
import { FREED_BYTES_MIN, releaseShared } from '#core/base/shared-memory.ts';
import type { Lane } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { ExchangeMemory } from '../exchange-memory.ts';
import type { HttpRequest } from '../http-message.ts';
import type { GatewayCalls, GatewayReceiver, GatewayTransportCall, ResponseMessage, Segmented } from './ports.ts';
import type { PrintSlices } from './print-slices.ts';
import { InvalidArgument, StatusError, type Status } from './status.ts';

/** The receiver is notified when the backlog falls to this size and to 0, as with the gRPC transports. */
const DRAIN_MARK_BYTES = 64 * 1024;
const METADATA_PREFIX = 'grpc-metadata-';
const PERMANENT_PREFIX = 'grpcgateway-';

export class GatewayCall implements GatewayTransportCall {
  /** Has no common name: as in etcd, a client certificate does not authenticate a gateway call. */
  readonly peer: GatewayTransportCall['peer'];
  readonly timeoutMs: number | undefined;
  /** Holds each segment of a response until the reader of next() calls release(). */
  readonly memory: ExchangeMemory;
  readonly slices: PrintSlices;
  /** Whether next() returns the chunks of one message. */
  isChunked = false;
  readonly #laneOf: (responseBytes: number) => Lane;
  readonly #request: HttpRequest;
  #onOver: (() => void) | undefined;
  readonly #messages: ResponseMessage[] = [];
  /** The last segment of each buffer that the call may free. */
  readonly #owned = new Set<Uint8Array>();
  #backlogBytes = 0;
  #status: Status | undefined;
  #receiver: GatewayReceiver | undefined;
  #isPaused = false;
  /** Waiters in next() and readable(). */
  readonly #waiting = new Set<() => void>();

  /** The call must be closed. Throws StatusError. */
  constructor(request: HttpRequest, pool: MemoryPool, slices: PrintSlices, isBidirectional: boolean) {
    this.slices = slices;
    this.#request = request;
    this.timeoutMs = timeoutOf(request.header('grpc-timeout'));
    this.#laneOf = (bytes) => (isBidirectional ? pool.events : pool.laneOfResponse(bytes, this.isChunked));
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

  /** Call for each segment of a message, in order. The segment must not be read afterwards. */
  release(segment: Uint8Array): void {
    this.memory.release(segment);
    if (this.#owned.delete(segment)) releaseShared(segment);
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
    this.#push({ segments: tail === undefined ? [head] : [head, tail] });
  }

  sendSegments(message: Segmented): void {
    this.#push(message);
  }

  sendStatus(code: number, message: string): void {
    if (this.#status === undefined) this.#end({ code, message });
  }

  sendChunk(chunk: Segmented): void {
    this.isChunked = true;
    this.#push(chunk);
  }

  sendUnary(message: Uint8Array | Segmented): void {
    this.#push('segments' in message ? message : { segments: [message] });
    this.sendStatus(0, '');
  }

  pauseReading(): void {
    this.#isPaused = true;
  }

  resumeReading(): void {
    this.#isPaused = false;
    this.#wake();
  }

  #push({ segments, isOwn }: Segmented): void {
    if (this.#status !== undefined) return;
    if (isOwn === true) this.#own(segments);
    const message = { segments: [...segments], length: segments.reduce((sum, { length }) => sum + length, 0) };
    for (const segment of segments) this.memory.retain(segment, this.#laneOf(message.length));
    this.#messages.push(message);
    this.#backlogBytes += message.length;
    this.#wake();
  }

  #own(segments: readonly Uint8Array[]): void {
    for (let at = 0; at < segments.length; at++) {
      const block = FramedBlock.at(segments, at);
      if (block !== undefined) at += block.segments.length - 1;
      const last = segments[at] as Uint8Array;
      if (block !== undefined || last.length >= FREED_BYTES_MIN) this.#owned.add(last);
    }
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
