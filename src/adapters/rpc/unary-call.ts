/** A unary call, from request to response. */

import { Code, diskStalled, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import type { ChunkedMessage } from '#server/api/chunked-range.ts';
import { admit } from './admission.ts';
import { CallBase, SEND_BYTES_MAX } from './call-base.ts';
import type { CallEnvironment } from './call-environment.ts';
import type { MethodMetrics } from './rpc-metrics.ts';
import type { UnaryMethod } from './service-registry.ts';
import { BufferList, DRAIN_MARK_BYTES } from './transport.ts';
import type { CallReceiver, TransportCall, UnaryResponse } from './transport.ts';

const TIMED_OUT = etcdError('Timeout').message;

export class UnaryCall extends CallBase implements CallReceiver {
  readonly #method: UnaryMethod;
  #request: Uint8Array | undefined;
  /** Set while a chunked response waits for the client. */
  #resume: (() => void) | undefined;

  constructor(env: CallEnvironment, method: UnaryMethod, metrics: MethodMetrics, transport: TransportCall) {
    super(env, method, metrics, transport);
    this.#method = method;
  }

  message(message: Uint8Array): void {
    if (this.isOver) return;
    if (this.#request !== undefined) {
      this.failWith(new EtcdError(Code.Internal, 'cardinality violation: expected one request message, got more'));
      return;
    }
    this.metrics.messageReceived(message.length);
    this.#request = message;
  }

  halfClosed(): void {
    if (this.isOver || this.expireIfDue()) return;
    const request = this.#request;
    if (request === undefined) {
      this.failWith(new EtcdError(Code.Internal, 'cardinality violation: expected one request message, got none'));
      return;
    }
    try {
      this.env.checkRequest(this.path, request);
      this.timedRequest = request;
      admit(this.env, this.#method, this.metadata, request, 'unary');
      this.span?.request(request);
      const response = this.#method.handler(this, request);
      if (response instanceof Promise) this.#respondLater(response);
      else this.#respond(response);
    } catch (error) {
      this.failWith(error);
    }
  }

  reset(sentCode?: Code): void {
    this.abandon(sentCode);
  }

  drained(): void {
    this.#resume?.();
  }

  get takesChunks(): boolean {
    return this.transport.sendChunk !== undefined;
  }

  get awaitsClients(): boolean {
    return this.#method.awaitsClients;
  }

  get heldBytes(): number {
    return this.isOver ? 0 : (this.#request?.length ?? 0);
  }

  /** Uses then(), because an async function would cost more than the rest of the call's dispatch. */
  #respondLater(response: Promise<UnaryResponse | ChunkedMessage>): void {
    response.then(
      (message) => ('next' in message ? this.#respondInChunks(message) : this.#respondOrFail(message)),
      (error: unknown) => this.failWith(this.#isEndedByStall(error) ? diskStalled() : error),
    );
  }

  /**
   * A stall expires all pending requests. The lock and election services would report that timeout as Unknown, which
   * clients do not retry. Other calls keep etcd's timeout error, which says that the write may have been applied.
   */
  #isEndedByStall(error: unknown): boolean {
    const isUnknown = error instanceof EtcdError && error.code === Code.Unknown && error.message === TIMED_OUT;
    return isUnknown && this.env.member.isUnavailable?.() === true;
  }

  #respondOrFail(response: UnaryResponse): void {
    try {
      this.#respond(response);
    } catch (error) {
      this.failWith(error);
    }
  }

  /** Reads each chunk once the transport has nearly sent the one before it. */
  async #respondInChunks(message: ChunkedMessage): Promise<void> {
    const { transport } = this;
    const { length } = message;
    // A function of its own, so that no variable holds a chunk during the wait for the next.
    const sendNext = async (): Promise<boolean> => {
      const segments = await message.next();
      if (segments !== undefined && !this.isOver) transport.sendChunk?.(new BufferList(segments, true), length);
      return segments !== undefined;
    };
    try {
      message.onEnded((error) => this.cancelWith(error));
      while (this.#maySend(length) && (await sendNext())) {
        if (this.isOver || transport.backlogBytes <= DRAIN_MARK_BYTES) continue;
        await new Promise<void>((resolve) => (this.#resume = resolve));
      }
      if (this.isOver) return;
      this.countSent(length);
      this.finish(Code.OK);
      transport.sendStatus(Code.OK, '');
    } catch (error) {
      this.failWith(error);
    } finally {
      message.close();
    }
  }

  protected override onFinish(): void {
    this.#resume?.();
  }

  /** Ends the call if its response is too long. */
  #maySend(bytes: number): boolean {
    if (bytes > SEND_BYTES_MAX) {
      const text = `grpc: trying to send message larger than max (${bytes} vs. ${SEND_BYTES_MAX})`;
      this.failWith(new EtcdError(Code.ResourceExhausted, text));
    }
    return !this.isOver;
  }

  #respond(response: UnaryResponse): void {
    if (!this.#maySend(response.length)) return;
    this.countSent(response.length);
    if (response instanceof Uint8Array) this.span?.response(response);
    this.finish(Code.OK);
    this.transport.sendUnary(response);
  }
}
