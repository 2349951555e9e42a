/**
 * The @grpc/grpc-js transport. Connections are injected, so that the port can be shared with HTTP/1.1. A server
 * interceptor handles every call, bypassing grpc-js's own handlers and streams.
 *
 * grpc-js has no keepalive enforcement, so this transport applies PingPolicy to the pings that its HTTP/2 sessions
 * report. It infers from the socket's byte count whether a response was sent since the previous ping.
 */

import http2 from 'node:http2';
import type { Socket } from 'node:net';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { ServerInterceptingCall, ServerInterceptingCallInterface, ServerInterceptor } from '@grpc/grpc-js';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import { pingPolicy, TOO_MANY_PINGS } from '../ping-policy.ts';
import { isPlainHttp } from '../plain-http.ts';
import { resolveTransportOptions } from '../transport-options.ts';
import type { ResolvedTransportOptions, RpcTransport, TransportOptions } from '../transport-options.ts';
import { SEND_BYTES_MAX } from '../call-base.ts';
import { GrpcJsCall } from './grpc-js-call.ts';
import { NodeHttpExchange } from './node-http-exchange.ts';

/** Upper bound for a ping acknowledgement and similar control frames. A response is larger. */
const CONTROL_BYTES_MAX = 64;
/** Time for a GOAWAY to reach the client before the connection closes. */
const GOAWAY_LINGER_MS = 100;

export class GrpcJsTransport implements RpcTransport {
  readonly #options: ResolvedTransportOptions;
  readonly #server: Server;
  readonly #injector: ReturnType<Server['createConnectionInjector']>;
  readonly #sessions = new Set<http2.ServerHttp2Session>();
  #onIdle: (() => void) | undefined;

  constructor(options: TransportOptions) {
    this.#options = resolveTransportOptions(options);
    this.#server = new Server({
      'grpc.max_receive_message_length': options.opener.maxReceiveBytes,
      'grpc.max_send_message_length': SEND_BYTES_MAX,
      'grpc.max_concurrent_streams': this.#options.maxConcurrentStreams,
      'grpc.enable_channelz': 0,
      ...(this.#options.keepaliveIntervalMs > 0 && {
        'grpc.keepalive_time_ms': Math.min(this.#options.keepaliveIntervalMs, TIMER_MS_MAX),
        'grpc.keepalive_timeout_ms': Math.min(this.#options.keepaliveTimeoutMs, TIMER_MS_MAX),
      }),
      interceptors: [interceptCalls(options)],
    });
    // Two private fields are used: the method table, to accept every path, and the HTTP/2 servers, to observe sessions.
    const internals = this.#server as unknown as {
      handlers: Map<string, unknown>;
      http2Servers: Map<http2.Http2Server, unknown>;
    };
    internals.handlers = new AnyMethod();
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    for (const server of internals.http2Servers.keys()) {
      server.on('session', (session: http2.ServerHttp2Session) => this.#watch(session));
      this.#divertHttp(server);
    }
  }

  get connections(): number {
    return this.#sessions.size;
  }

  accept(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    this.#injector.injectConnection(socket);
  }

  async stop(graceMs: number): Promise<void> {
    if (this.#sessions.size > 0) {
      const idle = new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
      for (const session of this.#sessions) session.close();
      const force = setTimeout(() => {
        for (const session of this.#sessions) session.destroy();
      }, graceMs);
      await idle;
      clearTimeout(force);
    }
    this.#server.forceShutdown();
  }

  /** Diverts plain HTTP requests before grpc-js can reject them. */
  #divertHttp(server: http2.Http2Server): void {
    const { http, pool } = this.#options;
    if (http === undefined) return;
    const others = server.listeners('stream');
    server.removeAllListeners('stream');
    server.on('stream', (stream, headers, ...rest) => {
      const isHttp = isPlainHttp(headers[':path'] ?? '', headers['content-type']);
      if (isHttp) http(new NodeHttpExchange(stream as http2.ServerHttp2Stream, headers, pool));
      else for (const listener of others) listener.call(server, stream, headers, ...rest);
    });
  }

  #watch(session: http2.ServerHttp2Session): void {
    const policy = pingPolicy(this.#options, session.encrypted === true);
    let openStreams = 0;
    let bytesWritten = 0;
    this.#sessions.add(session);
    const { idleTimeoutMs } = this.#options;
    if (idleTimeoutMs < Infinity) {
      session.setTimeout(idleTimeoutMs, () => {
        if (openStreams === 0) session.close();
      });
    }
    session.on('error', () => session.destroy());
    session.on('stream', (stream) => {
      openStreams++;
      stream.on('close', () => openStreams--);
    });
    session.on('ping', () => {
      const written = session.destroyed ? 0 : session.socket.bytesWritten;
      if (written - bytesWritten > CONTROL_BYTES_MAX) policy.onSend();
      bytesWritten = written;
      if (policy.isTooMany(this.#options.clock.monotonicMs(), openStreams)) sendAway(session);
    });
    session.on('close', () => {
      this.#sessions.delete(session);
      if (this.#sessions.size === 0) this.#onIdle?.();
    });
  }
}

function sendAway(session: http2.ServerHttp2Session): void {
  if (session.destroyed) return;
  session.goaway(http2.constants.NGHTTP2_ENHANCE_YOUR_CALM, 0, Buffer.from(TOO_MANY_PINGS));
  setTimeout(() => session.destroy(), GOAWAY_LINGER_MS).unref();
}

/** A method table that matches every path. The CallOpener decides which methods exist. */
class AnyMethod extends Map<string, unknown> {
  override get(path: string): unknown {
    return { func: identity, serialize: identity, deserialize: identity, type: 'unary', path };
  }
}

function interceptCalls(options: TransportOptions): ServerInterceptor {
  return (method, call) => {
    new GrpcJsCall(call, options.opener, method.path).start();
    // grpc-js runs its own handler on the returned call, so that call must do nothing.
    return new InertCall(call) as unknown as ServerInterceptingCall;
  };
}

class InertCall implements Pick<ServerInterceptingCallInterface, 'start'> {
  readonly #call: ServerInterceptingCallInterface;

  constructor(call: ServerInterceptingCallInterface) {
    this.#call = call;
  }

  start(): void {}

  getPeer(): string {
    return this.#call.getPeer();
  }
}

function identity<T>(value: T): T {
  return value;
}
