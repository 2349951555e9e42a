/**
 * The server's client and metrics listeners. They are bound before any data is written, and they queue connections
 * until the server is ready to serve them.
 */
import { messageOf } from '#core/base/thrown.ts';
import type { Socket } from 'node:net';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { placeOf, type UrlAddress } from '#adapters/config/url-address.ts';
import type { Logger } from '#core/ports/logger.ts';
import { ClientListener, type ClientListenerOptions } from '#adapters/rpc/client-listener.ts';
import type { ListenAddress } from '#adapters/rpc/listening-sockets.ts';
import { listenHost } from '#server/listen-host.ts';
import type { ConnectionSink, ListenerTls } from '#adapters/rpc/connection.ts';

type ListenerLimits = Pick<ClientListenerOptions, 'refusals' | 'pool'>;

/** Queues connections until open() provides their sink. The listeners' limit on connections bounds the queue. */
class Gate implements ConnectionSink {
  #sink: ConnectionSink | undefined;
  readonly #waiting = new Set<Socket>();

  accept(socket: Socket): void {
    if (this.#sink !== undefined) this.#sink.accept(socket);
    else this.#keep(socket);
  }

  open(sink: ConnectionSink): void {
    this.#sink = sink;
    for (const socket of this.#waiting) {
      this.#release(socket);
      if (!socket.destroyed) sink.accept(socket);
    }
  }

  close(): void {
    for (const socket of this.#waiting) socket.destroy();
  }

  /** A queued socket has no other error listener, and an unhandled error would crash the process. */
  #keep(socket: Socket): void {
    this.#waiting.add(socket);
    socket.on('error', ignore);
    socket.once('close', () => this.#waiting.delete(socket));
  }

  #release(socket: Socket): void {
    this.#waiting.delete(socket);
    socket.off('error', ignore);
  }
}

function ignore(): void {}

/** The destination of connections, by protocol. */
export interface Sinks {
  readonly http1: ConnectionSink;
  readonly http2: ConnectionSink;
}

export interface ClientSinks {
  /** For URLs that serve gRPC, usually together with HTTP. */
  readonly clients: Sinks;
  /** For URLs that serve only HTTP. */
  readonly http: Sinks;
}

class Gates implements Sinks {
  readonly http1 = new Gate();
  readonly http2 = new Gate();

  open(sinks: Sinks): void {
    this.http1.open(sinks.http1);
    this.http2.open(sinks.http2);
  }

  close(): void {
    this.http1.close();
    this.http2.close();
  }
}

export class Listeners {
  readonly #config: ServerConfig;
  readonly #tls: ListenerTls | undefined;
  readonly #logger: Logger;
  readonly #limits: ListenerLimits;
  readonly #listeners: ClientListener[] = [];
  readonly #gates = { clients: new Gates(), http: new Gates(), metrics: new Gates() };
  /** The port of each listen-client-url; 0 for a unix socket. */
  clientPorts: readonly number[] = [];

  private constructor(config: ServerConfig, tls: ListenerTls | undefined, logger: Logger, limits: ListenerLimits) {
    this.#limits = limits;
    this.#config = config;
    this.#tls = tls;
    this.#logger = logger;
  }

  /** `tls` is used for secure URLs. Rejects with an Error that names the URL if an address cannot be bound. */
  static async bind(
    config: ServerConfig,
    tls: ListenerTls | undefined,
    logger: Logger,
    limits: ListenerLimits = {},
  ): Promise<Listeners> {
    const listeners = new Listeners(config, tls, logger, limits);
    try {
      await listeners.#bindAll();
    } catch (error) {
      listeners.close();
      throw error;
    }
    return listeners;
  }

  /** Starts serving clients. */
  openToClients(sinks: ClientSinks): void {
    this.#gates.clients.open(sinks.clients);
    this.#gates.http.open(sinks.http);
    this.#report();
  }

  /** Starts serving --listen-metrics-urls, so that liveness probes succeed while clients still wait. */
  openToProbes(sinks: Sinks): void {
    this.#gates.metrics.open(sinks);
    for (const { text: address } of this.#config.listenMetricsUrls) this.#logger.info('serving metrics', { address });
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
    for (const gate of Object.values(this.#gates)) gate.close();
  }

  async #bindAll(): Promise<void> {
    const { listenClientUrls, listenClientHttpUrls, listenMetricsUrls } = this.#config;
    const { clients, http, metrics } = this.#gates;
    const isSplit = listenClientHttpUrls.length > 0;
    const shared = isSplit ? { http2: clients.http2, http1: undefined } : clients;
    this.clientPorts = await this.#bindEach(listenClientUrls, shared);
    await this.#bindEach(listenClientHttpUrls, http);
    await this.#bindEach(listenMetricsUrls, metrics);
  }

  /** Resolves with the port of each URL. If an address is given both with and without TLS, one listener serves both. */
  async #bindEach(
    urls: readonly UrlAddress[],
    serving: Pick<ClientListenerOptions, 'http1' | 'http2'>,
  ): Promise<number[]> {
    const portByAddress = new Map<string, number>();
    for (const [address, same] of Map.groupBy(urls, placeOf))
      portByAddress.set(address, await this.#bind(same, serving));
    return urls.map((url) => portByAddress.get(placeOf(url)) ?? 0);
  }

  async #bind(urls: readonly UrlAddress[], serving: Pick<ClientListenerOptions, 'http1' | 'http2'>): Promise<number> {
    const [url] = urls;
    if (url === undefined) return 0;
    try {
      const listener = await ClientListener.open({
        http1: serving.http1,
        http2: serving.http2,
        address: await this.#addressOf(url),
        logger: this.#logger,
        ...this.#limits,
        tls: urls.some(({ secure }) => secure) ? this.#tls : undefined,
        alsoPlaintext: urls.some(({ secure }) => !secure),
        reusePort: this.#config.reusePort,
      });
      this.#listeners.push(listener);
      return listener.port;
    } catch (error) {
      throw new Error(`cannot listen on ${url.text}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  async #addressOf(url: UrlAddress): Promise<ListenAddress> {
    if (url.kind === 'unix') return { path: url.path };
    const { listenClientUrls, listenClientHttpUrls, listenMetricsUrls } = this.#config;
    const all = [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls];
    return { host: await listenHost(url, all.filter(isOfHost)), port: url.port };
  }

  #report(): void {
    const { listenClientUrls, listenClientHttpUrls } = this.#config;
    const serving = (urls: readonly UrlAddress[], traffic: string): void => {
      for (const { text: address, secure } of urls) {
        const message = secure
          ? 'serving client traffic securely'
          : 'serving client traffic insecurely; this is strongly discouraged!';
        this.#logger.info(message, { traffic, address });
      }
    };
    serving(listenClientUrls, listenClientHttpUrls.length > 0 ? 'grpc' : 'grpc+http');
    serving(listenClientHttpUrls, 'http');
  }
}

function isOfHost(url: UrlAddress): url is Exclude<UrlAddress, { readonly kind: 'unix' }> {
  return url.kind !== 'unix';
}
