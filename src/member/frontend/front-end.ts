/** The client-facing side of a member: its gRPC services and HTTP endpoints. */
import type { LookupFunction } from 'node:net';
import { AssertionError } from '#core/base/assert.ts';
import { diskStalled } from '#core/base/etcd-error.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import type { AccessOptions } from '#adapters/http/access.ts';
import { clientEndpoints } from '#adapters/http/endpoints.ts';
import { GATEWAY_PATHS } from '#adapters/http/gateway/paths.ts';
import { movedTo, type HttpHandler } from '#adapters/http/http-message.ts';
import { overHttp2 } from '#adapters/http/http2-server.ts';
import type { Routes } from '#adapters/http/routes.ts';
import { storageVersionOf } from '#core/membership/versions.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import { GrpcMetrics } from '#adapters/observability/grpc-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { TlsEndpoint } from '#adapters/platform/tls/tls-endpoint.ts';
import type { Clock } from '#core/ports/clock.ts';
import { Dispatcher } from '#adapters/rpc/dispatcher.ts';
import { checkRequestSize } from '#adapters/rpc/message-size.ts';
import type { RpcTracer } from '#adapters/rpc/rpc-tracer.ts';
import { ServiceRegistry } from '#adapters/rpc/service-registry.ts';
import { registerAuth } from '#adapters/rpc/services/auth-service.ts';
import { registerCluster } from '#adapters/rpc/services/cluster-service.ts';
import { registerElection, registerLock } from '#adapters/rpc/services/concurrency-services.ts';
import { HealthStatus } from '#adapters/rpc/services/health-service.ts';
import { registerKv } from '#adapters/rpc/services/kv-service.ts';
import { registerLease } from '#adapters/rpc/services/lease-service.ts';
import { registerMaintenance } from '#adapters/rpc/services/maintenance-service.ts';
import { registerUsage } from '#adapters/rpc/services/usage-service.ts';
import { registerWatch } from '#adapters/rpc/services/watch-service.ts';
import type { RpcTransport } from '#adapters/rpc/transport-options.ts';
import { ElectionApi } from '#server/api/election-api.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { Refusals } from '#server/callers/refusals.ts';
import { KeyQueue } from '#server/api/key-queue.ts';
import { KvApi } from '#server/api/kv-api.ts';
import { LockApi } from '#server/api/lock-api.ts';
import type { MaintenanceApi } from '#server/api/maintenance-api.ts';
import { EarlyCompactor } from '#server/usage/early-compactor.ts';
import { PrefixQuotas } from '#server/usage/prefix-quotas.ts';
import { UsageMonitor } from '#server/usage/usage-monitor.ts';
import { collectUsageMetrics } from '../wiring/metrics/usage-metrics.ts';
import type { ListBackup } from '../wiring/backup-overview.ts';
import { addDebugEndpoints } from './debug-endpoints.ts';
import type { RunningDashboard } from './dashboard.ts';
import { ServerHealth } from './health.ts';
import { shareWithWatches } from './client-limits.ts';
import { HttpOnlyServer } from './http-only-server.ts';
import { LazyGateway } from './json-gateway.ts';
import { ReadDurations } from '../wiring/metrics/request-durations.ts';
import type { ClientSinks } from './listeners.ts';
import type { LocalMember } from '../wiring/local-member.ts';
import { addLogLevel } from './log-level.ts';
import type { TransportClass } from './transport-class.ts';
import type { Monitoring } from './monitoring.ts';

export interface FrontEndDeps {
  readonly config: ServerConfig;
  readonly member: LocalMember;
  /** Has served probes since the process started. The front end attaches this member to it. */
  readonly monitoring: Monitoring;
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly registry: MetricRegistry;
  readonly metrics: EtcdMetrics;
  readonly transport: TransportClass;
  readonly pool: MemoryPool;
  readonly refusals: Refusals;
  /** If absent, calls are not traced. */
  readonly tracer?: RpcTracer | undefined;
  /** Client TLS, for this member's client URLs and for connections to those of other members. */
  readonly tls: TlsEndpoint | undefined;
  readonly lookup: LookupFunction;
  /** Lists this member's backup for the dashboard. Undefined if backups are off. */
  readonly listBackup?: ListBackup | undefined;
  readonly onFatal: (what: string, error: Error) => void;
}

export class FrontEnd {
  /** To be started once the member has started. */
  readonly usage: UsageMonitor;
  readonly calls: GrpcMetrics;
  readonly reads: Pick<KvApi, 'admission' | 'measuredReads'>;
  readonly #earlyCompactor: EarlyCompactor;
  readonly #health = new HealthStatus();
  readonly #member: LocalMember;
  #isStopping = false;
  #isDefragmenting = false;
  readonly #dispatcher: Dispatcher;
  /** Holds the clients that wait for a lock or to be elected. */
  readonly #queue: KeyQueue;
  readonly #transport: RpcTransport;
  readonly #http: HttpOnlyServer;
  readonly #gateway: LazyGateway | undefined;
  #dashboard: Promise<RunningDashboard> | undefined;

  constructor(deps: FrontEndDeps) {
    const { member, monitoring, config, pool, clock, logger, transport, refusals } = deps;
    this.#member = member;
    shareWithWatches(pool, member.hub, member.server.limits);
    this.usage = new UsageMonitor(member.server, config.prefixQuotas, config.kubernetesPrefixes);
    this.#earlyCompactor = makeEarlyCompactor(deps, this.usage);
    const kv = makeKv(deps, makeQuotas(deps, this.usage));
    this.reads = kv;
    const source = new ServerHealth(member.server, kv, () => member.status());
    this.#queue = new KeyQueue({
      core: member.core,
      logger: member.server.logger,
      kv,
      leases: member.leaseApi,
      hub: member.hub,
    });
    const { maintenance } = member;
    maintenance.onDefragment = (isUnderWay) => {
      this.#isDefragmenting = isUnderWay && config.featureGates.StopGRPCServiceOnDefrag;
      this.#updateHealth();
    };
    const services = registerServices(deps, kv, this.#queue, maintenance);
    registerUsage(services, this.usage);
    this.#health.register(services);
    this.calls = new GrpcMetrics(deps.registry, config.extensiveMetrics);
    this.#dispatcher = makeDispatcher(deps, services, source, this.calls);
    member.server.disk.onChange(() => this.#onDiskHealthChange());
    const version = {
      serverVersion: ETCD_COMPAT_VERSION,
      clusterVersion: () => member.server.cluster.version,
      storageVersion: () => storageVersionOf(member.server.cluster.version),
    };
    const dashboard = config.enableUi ? this.#makeDashboard(deps, kv, maintenance) : undefined;
    const access = accessOptions(deps);
    const gateway = config.httpAccess.gateway
      ? new LazyGateway(this.#dispatcher, { pool, time: member.time, access, callsMax: config.maxConcurrentStreams })
      : undefined;
    this.#gateway = gateway;
    const { health, metrics } = monitoring.endpoints;
    const client = clientEndpoints({ health, metrics, version, access }, (routes) => {
      addDebugEndpoints(routes, member, config.enablePprof);
      addLogLevel(routes, deps);
      dashboard?.(routes, config.httpAccess.gateway);
      if (gateway === undefined) return;
      routes.prefix('/v3/', (request) => gateway.handle(request));
      routes.exact('/v3', (request) => movedTo('/v3/', request));
    });
    this.#http = new HttpOnlyServer(client, {
      clock,
      logger,
      transport,
      pool,
      refusals,
      maxConcurrentStreams: config.maxConcurrentStreams,
      webSockets: gateway,
      isUrgent: (target) => isUrgent(this.#dispatcher, target),
    });
    this.#transport = makeTransport(
      deps,
      this.#dispatcher,
      config.listenClientHttpUrls.length > 0 ? undefined : client,
    );
    monitoring.follow(source, (routes) => dashboard?.(routes, false));
  }

  get sinks(): ClientSinks {
    return { clients: { http2: this.#transport, http1: this.#http.http1 }, http: this.#http };
  }

  #onDiskHealthChange(): void {
    this.#updateHealth();
    if (!this.#member.core.isUnavailable) return;
    this.#dispatcher.endStalledStreams();
    this.#queue.interruptAll(diskStalled());
  }

  #updateHealth(): void {
    this.#health.setServing(!this.#isStopping && !this.#isDefragmenting && !this.#member.core.isUnavailable);
  }

  /** Like the gateway, the dashboard is loaded on its first request. */
  #makeDashboard(
    deps: FrontEndDeps,
    kv: KvApi,
    maintenance: MaintenanceApi,
  ): (routes: Routes, gateway: boolean) => void {
    const { member, clock, lookup, tls, listBackup } = deps;
    const load = async (): Promise<RunningDashboard> => {
      const { openDashboard } = await import('./dashboard.ts');
      return openDashboard({
        server: member.server,
        kv,
        maintenance,
        usage: this.usage,
        clock,
        lookup,
        tls,
        listBackup,
      });
    };
    return (routes, gateway) => {
      const handler: HttpHandler = async (request) =>
        (await (this.#dashboard ??= load())).dashboard.handle(request, gateway);
      routes.exact('/ui', handler).prefix('/ui/', handler);
    };
  }

  /** Ends every call and connection within `graceMs`. May be called again. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    this.#updateHealth();
    this.#dispatcher.stop();
    this.#queue.stop();
    this.#gateway?.stop();
    this.usage.stop();
    this.#earlyCompactor.stop();
    void this.#dashboard?.then(({ close }) => close(), ignore);
    await Promise.all([this.#transport.stop(graceMs), this.#http.stop(graceMs)]);
  }
}

function ignore(): void {}

/** `target` is the path of a gRPC method, or the target of a gateway request. */
function isUrgent(dispatcher: Dispatcher, target: string): boolean {
  return dispatcher.isUrgent(GATEWAY_PATHS[target.replace(/^\/v3(?:beta)?\/|\?.*/g, '')] ?? target);
}

function makeKv({ member, pool, metrics }: FrontEndDeps, quotas: PrefixQuotas | undefined): KvApi {
  return new KvApi({ ...member.server, quotas }, member.compactor, pool, new ReadDurations(metrics));
}

function accessOptions({ config, member }: FrontEndDeps): AccessOptions {
  return {
    ...config.httpAccess,
    ownHosts: config.advertiseClientUrls.flatMap((url) => (url.kind === 'tcp' ? url.host.toLowerCase() : [])),
    isAuthEnabled: () => member.server.auth.enabled,
  };
}

/** Also registers the metrics of usage and quotas. Returns undefined if no quota is set. */
function makeQuotas({ config, member, registry }: FrontEndDeps, usage: UsageMonitor): PrefixQuotas | undefined {
  const { prefixes, tenants, resourceType } = config.prefixQuotas;
  const hasQuotas = prefixes.length + tenants.length > 0 || resourceType !== undefined;
  const quotas = hasQuotas ? new PrefixQuotas(member.server, usage) : undefined;
  const hasNarrowerAccess = config.listenMetricsUrls.length > 0 || config.clientTls?.requiresCertificate === true;
  const areKeysProtected = (): boolean => hasNarrowerAccess || member.server.auth.enabled;
  collectUsageMetrics(registry, { usage, quotas, namesTenants: config.tenantMetrics, areKeysProtected });
  return quotas;
}

function makeEarlyCompactor({ config, member, registry }: FrontEndDeps, usage: UsageMonitor): EarlyCompactor {
  const compactor = new EarlyCompactor(member.server, usage);
  registry
    .counter('quorate_early_compactions_total', 'Compactions that this member proposed for lack of space.')
    .collect(() => compactor.compactions);
  if (config.earlyCompaction) compactor.start();
  return compactor;
}

function makeDispatcher(
  deps: FrontEndDeps,
  services: ServiceRegistry,
  source: ServerHealth,
  metrics: GrpcMetrics,
): Dispatcher {
  const { config, clock, logger, onFatal } = deps;
  return new Dispatcher({
    registry: services,
    clock,
    logger: logger.child('grpc'),
    metrics,
    tracer: deps.tracer,
    refusals: deps.refusals,
    member: source,
    maxRequestBytes: config.maxRequestBytes,
    electionTimeoutMs: config.electionMs,
    warnUnaryMs: config.warningUnaryRequestMs,
    userOf: (caller) => deps.member.server.authenticator.nameOf(caller),
    checkRequest: (path, request) => checkRequestSize(path, request, config.maxTxnOps),
    onPanic: (error) => {
      // A failed assertion is fatal, because the state may be corrupt. Any other handler error fails only its call.
      if (error instanceof AssertionError) onFatal('internal error', error);
    },
  });
}

/** `http` serves plain HTTP on the gRPC connections. It is undefined if HTTP has its own URLs. */
function makeTransport(deps: FrontEndDeps, opener: Dispatcher, http: HttpHandler | undefined): RpcTransport {
  const { config, clock, logger, pool, transport: Transport } = deps;
  return new Transport({
    opener,
    isUrgent: (target) => isUrgent(opener, target),
    http: http && overHttp2(http, logger.child('http')),
    pool,
    time: deps.member.time,
    refusals: deps.refusals,
    clock,
    logger: logger.child('grpc'),
    maxConcurrentStreams: config.maxConcurrentStreams,
    keepaliveMinTimeMs: config.grpcKeepalive.minTimeMs,
    // As in etcd, a timeout of 0 turns the pings off. No client could respond in that time.
    keepaliveIntervalMs: config.grpcKeepalive.timeoutMs > 0 ? config.grpcKeepalive.intervalMs : 0,
    keepaliveTimeoutMs: config.grpcKeepalive.timeoutMs,
  });
}

function registerServices(
  deps: FrontEndDeps,
  kv: KvApi,
  queue: KeyQueue,
  maintenance: MaintenanceApi,
): ServiceRegistry {
  const { member, metrics } = deps;
  const { core, server } = member;
  const services = new ServiceRegistry();
  registerKv(services, server, kv);
  const { serverStreamFailures } = metrics.network;
  registerWatch(services, server, member.hub, () => serverStreamFailures.with('receive', 'watch').inc());
  registerAuth(services, core, member.authApi);
  registerLease(services, core, member.leaseApi, () => serverStreamFailures.with('receive', 'lease-keepalive').inc());
  registerCluster(services, member.clusterApi);
  registerMaintenance(services, server, maintenance, member.snapshots);
  registerLock(services, new LockApi(core, kv, queue));
  registerElection(services, new ElectionApi(queue, member.hub));
  return services;
}
