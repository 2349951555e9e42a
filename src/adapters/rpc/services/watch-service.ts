/** etcdserverpb.Watch: connects a gRPC stream to a stream of the watch hub. */
import { ROOT, type AuthInfo } from '#core/auth/auth-info.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { decodeWatchRequest, type WatchRequest } from '#core/gen/rpc.ts';
import { WatchService } from '#core/gen/services.ts';
import type { UserAccount } from '#server/callers/user-traffic.ts';
import type { Server } from '#server/core.ts';
import type { WatchSink } from '#core/watch/ports.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import type { WatchStream } from '#core/watch/watch-stream.ts';
import type { ServiceRegistry } from '../service-registry.ts';
import { BufferList, type StreamCall } from '../transport.ts';
import { statusOf } from '../status.ts';

/** The parts of the server that authorize a watch. */
export type WatchServiceDeps = Pick<Server, 'auth' | 'authenticator'>;

/** `onBadMessage` is called when a stream ends because a request cannot be decoded. */
export function registerWatch(
  registry: ServiceRegistry,
  server: WatchServiceDeps,
  hub: WatchHub,
  onBadMessage: () => void = () => {},
): void {
  registry.bidi(WatchService.methods.Watch.path, (call) => new WatchCall(call, server, hub, onBadMessage).serve());
}

class WatchCall {
  readonly #call: StreamCall;
  readonly #server: WatchServiceDeps;
  readonly #stream: WatchStream;
  readonly #onBadMessage: () => void;
  /** The caller's identity or authentication error for the current create request. Undefined while auth is off. */
  #caller: AuthInfo | EtcdError | undefined;
  /** The account in which the stream's watchers count. */
  #account: UserAccount | undefined;
  /** Set while a create request waits for authentication. Later requests queue behind it in order. */
  #pending: Promise<void> | undefined;
  #isClosed = false;

  constructor(call: StreamCall, server: WatchServiceDeps, hub: WatchHub, onBadMessage: () => void) {
    this.#call = call;
    this.#onBadMessage = onBadMessage;
    this.#server = server;
    this.#stream = hub.openStream(new CallSink(call), (key, rangeEnd) => this.#refusal(key, rangeEnd));
  }

  serve(): void {
    const call = this.#call;
    call.onMessage((bytes) => this.#onMessage(bytes));
    call.onDrain(() => {
      this.#stream.drained();
      this.#resume();
    });
    // Watches continue after the client half-closes.
    call.onHalfClose(() => {});
    call.ctx.onCancel(() => this.#close());
  }

  #onMessage(bytes: Uint8Array): void {
    let request: WatchRequest;
    try {
      request = decodeWatchRequest(bytes);
    } catch (error) {
      this.#onBadMessage();
      this.#fail(error);
      return;
    }
    if (this.#pending !== undefined) {
      this.#pending = this.#pending.then(() => this.#take(request));
      return;
    }
    const taken = this.#take(request);
    if (taken === undefined) return;
    this.#call.pauseReading();
    this.#pending = taken;
    void this.#untilIdle();
  }

  /** Returns undefined if the request was handled synchronously. */
  #take(request: WatchRequest): Promise<void> | undefined {
    const { auth, authenticator } = this.#server;
    if (request.createRequest === undefined || !auth.enabled) {
      this.#caller = undefined;
      this.#handle(request);
      return undefined;
    }
    let who: AuthInfo | EtcdError | Promise<AuthInfo>;
    try {
      who = authenticator.identify(this.#call.ctx);
    } catch (error) {
      who = statusOf(error);
    }
    if (who instanceof Promise) return this.#handleLater(request, who);
    this.#caller = who;
    this.#handle(request);
    return undefined;
  }

  async #handleLater(request: WatchRequest, who: Promise<AuthInfo>): Promise<void> {
    const caller = await who.catch((error: unknown) => statusOf(error));
    this.#caller = caller;
    this.#handle(request);
  }

  async #untilIdle(): Promise<void> {
    for (let last = this.#pending; last !== undefined;) {
      await last;
      last = last === this.#pending ? undefined : this.#pending;
    }
    this.#pending = undefined;
    this.#resume();
  }

  #countIn(account: UserAccount | undefined): void {
    this.#account?.watchStreams.delete(this.#stream);
    account?.watchStreams.add(this.#stream);
    this.#account = account;
  }

  #close(): void {
    this.#isClosed = true;
    this.#countIn(undefined);
    this.#stream.close();
  }

  #handle(request: WatchRequest): void {
    if (!this.#isClosed) this.#countIn(this.#call.ctx.account);
    try {
      this.#stream.request(request);
    } catch (error) {
      this.#fail(error);
      return;
    }
    // Backpressure: responses use memory too, so stop reading requests from a client that does not read responses.
    if (this.#stream.full) this.#call.pauseReading();
  }

  #resume(): void {
    if (!this.#stream.full && this.#pending === undefined) this.#call.resumeReading();
  }

  #fail(error: unknown): void {
    this.#close();
    this.#call.fail(statusOf(error));
  }

  /** Returns why the caller may not watch the range, if so. The text is a stringified gRPC status, as in etcd. */
  #refusal(key: Uint8Array, rangeEnd: Uint8Array): string | undefined {
    const caller = this.#caller;
    if (caller === undefined) return undefined;
    try {
      if (caller instanceof EtcdError) throw caller;
      this.#server.auth.checkRead(caller, key, rangeEnd);
      if (!this.#server.auth.hasRole(caller.username, ROOT)) this.#stream.chargeTo(caller.username);
      return undefined;
    } catch (error) {
      const { code, message } = statusOf(error);
      const name = Object.entries(Code).find(([, value]) => value === code)?.[0] ?? 'Unknown';
      return `rpc error: code = ${name} desc = ${message}`;
    }
  }
}

/**
 * A class for speed: V8 looks up the members of an object literal with a getter by name, which would happen for every
 * event and watcher.
 */
class CallSink implements WatchSink {
  readonly #call: StreamCall;

  constructor(call: StreamCall) {
    this.#call = call;
  }

  get backlogBytes(): number {
    return this.#call.backlogBytes;
  }

  overLimit(): void {
    this.#call.ctx.refused?.('watches');
  }

  send(bytes: Uint8Array): void {
    this.#call.send(bytes);
  }

  sendSegments(segments: readonly Uint8Array[]): void {
    this.#call.sendSegments(new BufferList(segments));
  }
}
