/** Base of unary and streaming calls: context, deadline, cancellation and completion. */

import { WireError } from '#core/base/wire.ts';
import { Code, contextCanceled, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { goDuration } from '#core/base/go-duration.ts';
import { type Limit, LimitError } from '#server/callers/refusals.ts';
import type { UserAccount } from '#server/callers/user-traffic.ts';
import { tokenOf } from './admission.ts';
import { statusOf } from './status.ts';
import type { CallEnvironment } from './call-environment.ts';
import type { Deadline } from './deadline-wheel.ts';
import { requestContent } from './request-content.ts';
import type { MethodMetrics } from './rpc-metrics.ts';
import type { CallSpan } from './rpc-tracer.ts';
import type { Method } from './service-registry.ts';
import type { Peer, RpcContext, RpcMetadata, TransportCall } from './transport.ts';

export const SEND_BYTES_MAX = 2 ** 31 - 1;
/** Timeouts below this are checked before the handler runs, because the deadline wheel is too coarse for them. */
const SHORT_MS = 1;
/** Metadata that marks a call forwarded by a JSON gateway. */
const GATEWAY_HEADER = 'grpcgateway-accept';
/** The errors with which handlers report a limit. By message, because the lock and election services drop the code. */
const LIMIT_OF_MESSAGE: ReadonlyMap<string, Limit> = new Map([
  [etcdError('TooManyRequests').message, 'pending-requests'],
  [etcdError('TooManyOps').message, 'request-size'],
  [etcdError('RequestTooLarge').message, 'request-size'],
]);

export abstract class CallBase implements RpcContext {
  readonly path: string;
  readonly deadlineMs: number | undefined;
  account: UserAccount | undefined;
  protected readonly env: CallEnvironment;
  protected readonly transport: TransportCall;
  protected readonly metrics: MethodMetrics;
  protected readonly startedMs: number;
  /** Once true, the call is counted in the metrics and its handler can send nothing more. */
  protected isOver = false;
  #isCancelled = false;
  /** Undefined when tracing is off. */
  protected readonly span: CallSpan | undefined;
  /** The request of a call that is logged if it is slow. Set once the request has passed `checkRequest`. */
  protected timedRequest: Uint8Array | undefined;
  #sentBytes = 0;
  #deadline: Deadline | undefined;
  #onCancel: (() => void)[] | undefined;

  constructor(env: CallEnvironment, method: Method, metrics: MethodMetrics, transport: TransportCall) {
    this.env = env;
    this.path = method.path;
    this.metrics = metrics;
    this.transport = transport;
    this.startedMs = env.clock.monotonicMs();
    metrics.started();
    if (env.tracer !== undefined) this.span = env.tracer.start(method.path, transport.metadata, transport.peer);
    const { timeoutMs } = transport;
    if (timeoutMs === undefined) {
      this.deadlineMs = undefined;
    } else {
      this.deadlineMs = this.startedMs + timeoutMs;
      this.#deadline = env.deadlines.add(this.deadlineMs, () => this.#expire());
    }
  }

  get peer(): Peer {
    return this.transport.peer;
  }

  get peerAddress(): string {
    return this.transport.peer.address;
  }

  /** See Caller. */
  get connection(): unknown {
    const { connection, address } = this.transport.peer;
    return connection ?? address;
  }

  get metadata(): RpcMetadata {
    return this.transport.metadata;
  }

  get token(): string | undefined {
    return tokenOf(this.transport.metadata);
  }

  get commonName(): string | undefined {
    return this.metadata.get(GATEWAY_HEADER) === undefined ? this.transport.peer.commonName : undefined;
  }

  get cancelled(): boolean {
    return this.#isCancelled;
  }

  onCancel(callback: () => void): void {
    if (this.#isCancelled) callback();
    else if (this.#onCancel === undefined) this.#onCancel = [callback];
    else this.#onCancel.push(callback);
  }

  /** See Caller. */
  identified(account: UserAccount): void {
    this.account = account;
  }

  protected countSent(bytes: number): void {
    this.metrics.messageSent(bytes);
    this.#sentBytes += bytes;
    if (this.account !== undefined) this.account.sentBytes += bytes;
  }

  refused(limit: Limit): void {
    this.env.refusals.record(limit, { remote: this.peerAddress, method: this.path });
  }

  /** Ends the call from outside its handler: sends the status to the client and runs the cancel callbacks. */
  cancelWith({ code, message }: EtcdError): void {
    if (this.isOver) return;
    this.finish(code, message);
    this.transport.sendStatus(code, message);
    this.#noteCancelled();
  }

  /** Ends a call whose stream is gone, and runs the cancel callbacks. */
  protected abandon(sentCode?: Code): void {
    if (this.isOver) return;
    // With the message, finish() would count a refusal that the transport has counted.
    const { code, message } = sentCode === undefined ? contextCanceled() : { code: sentCode, message: '' };
    this.finish(code, message);
    this.#noteCancelled();
  }

  #noteCancelled(): void {
    this.#isCancelled = true;
    const callbacks = this.#onCancel;
    this.#onCancel = undefined;
    if (callbacks !== undefined) for (const callback of callbacks) this.#runCancelCallback(callback);
  }

  /** Marks the call as ended, records metrics and cancels the deadline. */
  protected finish(code: Code, message = '', namedLimit?: Limit): void {
    this.isOver = true;
    this.#deadline?.cancel();
    this.#deadline = undefined;
    const tookMs = this.env.clock.monotonicMs() - this.startedMs;
    this.metrics.handled(code, tookMs / 1000);
    this.span?.end(code, message);
    const limit = code === Code.OK ? undefined : (namedLimit ?? LIMIT_OF_MESSAGE.get(message));
    if (limit !== undefined) this.refused(limit);
    // A request over the size limits must not be decoded.
    if (tookMs > this.env.warnUnaryMs && limit !== 'request-size') this.#logSlow(tookMs, code, message);
    this.onFinish();
  }

  #logSlow(tookMs: number, code: Code, message: string): void {
    const { env, peer, path, commonName, timedRequest: request } = this;
    if (request === undefined) return;
    env.slowCallLogger.warn('request stats', () => {
      // A read that waits for its read index has not been identified yet.
      const user = this.account?.name ?? env.userOf(this);
      return {
        'time spent': goDuration(tookMs),
        remote: peer.address,
        ...(user !== '' && { user }),
        ...(user === '' && commonName !== undefined && { 'common name': commonName }),
        'response type': path,
        'request size': request.length,
        'response size': this.#sentBytes,
        'request content': requestContent(path, request),
        ...(code !== Code.OK && { error: message || `gRPC status ${code}` }),
      };
    });
  }

  protected onFinish(): void {}

  /** Ends the call with the status for an error that its handler threw. */
  protected failWith(error: unknown): void {
    const status = this.statusOf(error);
    if (this.isOver) return;
    this.finish(status.code, status.message, status instanceof LimitError ? status.limit : undefined);
    this.transport.sendStatus(status.code, status.message);
  }

  protected statusOf(error: unknown): EtcdError {
    if (error instanceof EtcdError || error instanceof WireError) return statusOf(error);
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.env.logger.error('handler failed', { method: this.path, error: text });
    this.env.onPanic(error);
    return statusOf(error);
  }

  /** Ends the call if its very short deadline has already passed. Returns whether it did. */
  protected expireIfDue(): boolean {
    const { deadlineMs } = this;
    if (deadlineMs === undefined || deadlineMs - this.startedMs >= SHORT_MS) return false;
    if (this.env.clock.monotonicMs() < deadlineMs) return false;
    this.#expire();
    return true;
  }

  #expire(): void {
    this.cancelWith(new EtcdError(Code.DeadlineExceeded, 'context deadline exceeded'));
  }

  #runCancelCallback(callback: () => void): void {
    try {
      callback();
    } catch (error) {
      this.statusOf(error);
    }
  }
}
