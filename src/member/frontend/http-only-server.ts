/** Serves HTTP/1.1 and HTTP/2 on listeners without gRPC. */
import type { HttpHandler } from '#adapters/http/http-message.ts';
import { HttpServer, IDLE_TIMEOUT_MS, type WebSocketHandler } from '#adapters/http/http-server.ts';
import { overHttp2 } from '#adapters/http/http2-server.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { noCalls } from '#adapters/rpc/no-calls.ts';
import type { RpcTransport } from '#adapters/rpc/transport-options.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { Refusals } from '#server/callers/refusals.ts';
import type { Sinks } from './listeners.ts';
import type { TransportClass } from './transport-class.ts';

export interface HttpDeps {
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly transport: TransportClass;
  readonly pool: MemoryPool;
  readonly refusals: Refusals;
  readonly maxConcurrentStreams: number;
  /** See TransportOptions. */
  readonly isUrgent?: ((target: string) => boolean) | undefined;
  readonly webSockets?: WebSocketHandler | undefined;
}

export class HttpOnlyServer implements Sinks {
  readonly http1: HttpServer;
  readonly http2: RpcTransport;

  constructor(handler: HttpHandler, deps: HttpDeps) {
    const { clock, logger, pool, refusals, maxConcurrentStreams, transport: Transport } = deps;
    const httpLogger = logger.child('http');
    this.http1 = new HttpServer(handler, httpLogger, undefined, undefined, deps.webSockets, refusals, pool);
    this.http2 = new Transport({
      opener: noCalls,
      isUrgent: deps.isUrgent,
      http: overHttp2(handler, httpLogger),
      pool,
      refusals,
      clock,
      logger: logger.child('grpc'),
      maxConcurrentStreams,
      idleTimeoutMs: IDLE_TIMEOUT_MS,
    });
  }

  async stop(graceMs: number): Promise<void> {
    await Promise.all([this.http1.stop(graceMs), this.http2.stop(graceMs)]);
  }
}
