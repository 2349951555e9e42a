/**
 * What --listen-metrics-urls answer. They are served before the member's data are opened, because probes that get no answer have
 * the process killed: a take-over of large data, or a member that waits for the others, would never come to an end.
 */
import type { ServerConfig } from '../config/server-config.ts';
import { metricsEndpoints, type EndpointOptions } from '../http/endpoints.ts';
import type { HealthSource } from '../http/health-source.ts';
import type { HttpHandler } from '../http/http-message.ts';
import type { Routes } from '../http/routes.ts';
import type { EtcdMetrics } from '../observability/etcd-metrics.ts';
import { CONTENT_TYPE } from '../observability/exposition.ts';
import { HealthEndpointMetrics } from '../observability/health-metrics.ts';
import type { RootLogger } from '../observability/logger.ts';
import type { MetricRegistry } from '../observability/metric-registry.ts';
import { scrapes } from '../observability/scrape-metrics.ts';
import type { Clock } from '../ports/clock.ts';
import type { MemoryBudget } from '../server/callers/memory-budget.ts';
import { HealthFromStart } from './health.ts';
import { HttpAlone } from './http-only-server.ts';
import type { Sinks } from './listeners.ts';
import type { TransportClass } from './transport-class.ts';

export interface MonitoringDeps {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly registry: MetricRegistry;
  readonly metrics: EtcdMetrics;
  readonly transport: TransportClass;
  readonly held: MemoryBudget;
}

export class Monitoring {
  /** The client port has the same health checks and metrics. */
  readonly endpoints: EndpointOptions;
  readonly #health = new HealthFromStart();
  readonly #http: HttpAlone;
  #handle: HttpHandler;

  constructor(deps: MonitoringDeps) {
    const { config, clock, logger, registry, metrics } = deps;
    this.endpoints = {
      health: {
        source: this.#health,
        metrics: new HealthEndpointMetrics(metrics),
        logger: logger.child('health'),
        clock,
        requestTimeoutMs: 5000 + 2 * config.electionMs,
      },
      metrics: { contentType: CONTENT_TYPE, expose: oncePerTurn(scrapes(registry)) },
    };
    this.#handle = metricsEndpoints(this.endpoints);
    const { maxConcurrentStreams } = config;
    this.#http = new HttpAlone((request) => this.#handle(request), { ...deps, maxConcurrentStreams });
  }

  get sinks(): Sinks {
    return this.#http;
  }

  /** The member is open: what is asked from now on is answered from it. `more` adds paths that need it. */
  follow(member: HealthSource, more: (routes: Routes) => void): void {
    this.#health.member = member;
    this.#handle = metricsEndpoints(this.endpoints, more);
  }

  stop(graceMs: number): Promise<void> {
    return this.#http.stop(graceMs);
  }
}

/** What takes its time and is the same for all who ask in one turn of the event loop is made once, in the next. */
function oncePerTurn(make: () => string): () => Promise<Uint8Array> {
  let made: Promise<Uint8Array> | undefined;
  return () =>
    (made ??= new Promise((resolve) => {
      setImmediate(() => {
        made = undefined;
        resolve(Buffer.from(make()));
      });
    }));
}
