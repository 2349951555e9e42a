/** One gateway call. To the dispatcher it looks like a call from a gRPC transport. */
import type { HttpRequest } from '../http-message.ts';
import type { GatewayCalls, GatewayReceiver, GatewayTransportCall, ResponseMessage } from './ports.ts';
import { InvalidArgument, StatusError, type Status } from './status.ts';

/** The receiver is notified when the backlog falls to this size, as with the gRPC transports. */
const DRAIN_MARK_BYTES = 64 * 1024;
const METADATA_PREFIX = 'grpc-metadata-';
const PERMANENT_PREFIX = 'grpcgateway-';

export class GatewayCall implements GatewayTransportCall {
  /** Has no common name: as in etcd, a client certificate does not authenticate a gateway call. */
  readonly peer: GatewayTransportCall['peer'];
  readonly timeoutMs: number | undefined;
  readonly #request: HttpRequest;
  readonly #onOver: () => void;
  readonly #messages: ResponseMessage[] = [];
  #backlogBytes = 0;
  #status: Status | undefined;
  #receiver: GatewayReceiver | undefined;
  #isPaused = false;
  /** Waiters in next() and readable(). */
  readonly #waiting = new Set<() => void>();

  /** `onOver` is called once, however the call ends. Throws StatusError. */
  constructor(request: HttpRequest, onOver: () => void) {
    this.#request = request;
    this.#onOver = onOver;
    this.timeoutMs = timeoutOf(request.header('grpc-timeout'));
    this.peer = { address: 'gateway', isTls: request.isTls, commonName: undefined };
  }

  open(calls: GatewayCalls, path: string): GatewayReceiver {
    const receiver = calls.open(path, this);
    this.#receiver = receiver;
    const { signal } = this.#request;
    if (signal.aborted) this.cancel();
    else signal.addEventListener('abort', () => this.cancel(), { once: true });
    return receiver;
  }

  /** Cancels the call because the client is gone. */
  cancel(): void {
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
        if (wasAbove && this.#backlogBytes <= DRAIN_MARK_BYTES) this.#receiver?.drained();
        return message;
      }
      if (this.#status !== undefined) return undefined;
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

  sendSegments({ segments }: { readonly segments: readonly Uint8Array[] }): void {
    this.#push(segments);
  }

  sendStatus(code: number, message: string): void {
    if (this.#status === undefined) this.#end({ code, message });
  }

  sendUnary(message: Uint8Array | ResponseMessage): void {
    if ('segments' in message) this.#push(message.segments, message.isOwn);
    else this.#push([message]);
    this.sendStatus(0, '');
  }

  pauseReading(): void {
    this.#isPaused = true;
  }

  resumeReading(): void {
    this.#isPaused = false;
    this.#wake();
  }

  #push(segments: readonly Uint8Array[], isOwn = false): void {
    if (this.#status !== undefined) return;
    const message = { segments, isOwn, length: segments.reduce((sum, { length }) => sum + length, 0) };
    this.#messages.push(message);
    this.#backlogBytes += message.length;
    this.#wake();
  }

  #end(status: Status): void {
    this.#status = status;
    this.#onOver();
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
