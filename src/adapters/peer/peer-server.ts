/** The peer port: a listener per URL, with or without TLS, and one HTTP/1.1 server behind them all. */
import { rmSync } from 'node:fs';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import net, { type Server, type Socket } from 'node:net';
import { AssertionError, must } from '#core/base/assert.ts';
import { messageOf } from '#core/base/thrown.ts';
import { mayBeBrowser, mayBeRebound } from '#core/base/web-pages.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { RequestQueue } from '#server/callers/request-queue.ts';
import { listenHost } from '#server/listen-host.ts';
import { LISTEN_BACKLOG, tuneSocket } from '#server/socket-options.ts';
import { removeStaleSocket } from '#server/stale-socket.ts';
import { BodyEndedError } from './body-reader.ts';
import { HttpFailure, respondError } from './http-response.ts';
import { parsePeerAddress, type PeerAddress } from './peer-address.ts';
import type { PeerTls } from './peer-tls.ts';

/** Serves a request. Resolves with false if the path belongs to another route. */
export type PeerRoute = (path: string, request: IncomingMessage, response: ServerResponse) => Promise<boolean>;

const CONNECTIONS_MAX = 4096;
/** Additional connections allowed for TLS handshakes in progress. */
const HANDSHAKES_MAX = 4096;
const IDLE_MS = 300_000;
/** From the first byte of a request to the end of its headers. */
const HEADERS_MS = 20_000;

export interface PeerServerOptions {
  readonly urls: readonly string[];
  readonly tls: PeerTls | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** SO_REUSEPORT. */
  readonly reusePort?: boolean | undefined;
  /** Receives a failed assertion of a route. Default: it is an unhandled rejection. */
  readonly onUncaught?: ((error: unknown) => void) | undefined;
}

export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #servers: Server[] = [];
  readonly #http: http.Server;
  readonly #sockets = new Set<Socket>();
  /** Connections that have not sent a request yet, oldest first. A TLS connection is added after its handshake. */
  readonly #idle = new Set<Socket>();
  readonly #requests = new RequestQueue();
  #isClosing = false;
  readonly #socketFiles: string[] = [];
  /** Resolves when serve() is called. Earlier requests wait for it. */
  readonly #routes: Promise<readonly PeerRoute[]>;
  /** Sets #routes; a second call has no effect. */
  readonly serve: (routes: readonly PeerRoute[]) => void;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    const { promise, resolve } = Promise.withResolvers<readonly PeerRoute[]>();
    this.#routes = promise;
    this.serve = resolve;
    const timeouts = { keepAliveTimeout: IDLE_MS, requestTimeout: 0, headersTimeout: HEADERS_MS };
    this.#http = http.createServer(
      { ...timeouts, connectionsCheckingInterval: HEADERS_MS / 4 },
      (request, response) => {
        void this.#serve(request, response).catch(options.onUncaught);
      },
    );
  }

  /** The port of each TCP listener, in the order of the URLs: as given, or as chosen for port 0. */
  get ports(): number[] {
    const addresses = this.#servers.map((server) => server.address());
    return addresses.flatMap((address) => (address !== null && typeof address === 'object' ? [address.port] : []));
  }

  /** Rejects, leaving nothing bound, if a URL is invalid or cannot be bound. */
  async listen(): Promise<void> {
    // Node enforces headersTimeout only after 'listening'. This server gets its connections from separate listeners, so
    // the event is emitted manually.
    this.#http.emit('listening');
    try {
      for (const url of this.#options.urls) await this.#listen(url);
    } catch (error) {
      await this.close(0);
      throw error;
    }
  }

  /** Stops accepting connections. Closes each once it has no pending request, and at the latest after `lingerMs`. */
  async close(lingerMs: number): Promise<void> {
    this.#isClosing = true;
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    this.#http.closeIdleConnections();
    // For Node, a connection is idle only after its first response.
    for (const socket of this.#idle) socket.destroy();
    const cancel = this.#options.clock.after(lingerMs, () => {
      for (const socket of this.#sockets) socket.destroy();
    });
    await Promise.all(closed);
    this.#http.close();
    cancel();
    for (const file of this.#socketFiles) rmSync(file, { force: true });
  }

  async #listen(url: string): Promise<void> {
    const address = parsePeerAddress(url);
    if (address === undefined) throw new Error(`cannot listen on ${url}: it is no peer URL`);
    const server = this.#create(address);
    try {
      await this.#bind(server, address);
    } catch (error) {
      throw new Error(`cannot listen on ${url}: ${messageOf(error)}`, { cause: error });
    }
    server.on('error', (error) => this.#options.logger.error('peer listener failed', { url, error }));
    this.#servers.push(server);
    if ('path' in address) this.#socketFiles.push(address.path);
  }

  async #bind(server: Server, address: PeerAddress): Promise<void> {
    const { urls, reusePort = false } = this.#options;
    const all = urls.map(parsePeerAddress).filter((other) => other !== undefined && 'host' in other);
    if ('path' in address) await removeStaleSocket(address.path);
    const target =
      'path' in address ? address : { port: address.port, host: await listenHost(address, all), reusePort };
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen({ ...target, backlog: LISTEN_BACKLOG }, resolve);
    });
  }

  #create(address: PeerAddress): Server {
    const { tls } = this.#options;
    const onConnection = (socket: Socket): void => this.#accept(socket);
    const server = address.secure
      ? must(tls, `TLS for ${address.url}`).createServer({ onSecure: onConnection })
      : net.createServer({ allowHalfOpen: true }, onConnection);
    server.maxConnections = CONNECTIONS_MAX + HANDSHAKES_MAX;
    // With TLS this is the underlying socket, so handshakes in progress are tracked too.
    server.on('connection', (socket: Socket) => {
      tuneSocket(socket);
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    return server;
  }

  #accept(socket: Socket): void {
    // A handshake may complete after the listener has closed.
    if (this.#isClosing) {
      socket.destroy();
      return;
    }
    socket.on('error', () => socket.destroy());
    this.#idle.add(socket);
    socket.once('close', () => this.#idle.delete(socket));
    // Real members send a request at once, so the oldest silent connection is the one to evict.
    const [oldest] = this.#idle;
    if (this.#sockets.size > CONNECTIONS_MAX) oldest?.destroy();
    this.#http.emit('connection', socket);
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // Connection errors surface where the body is read or the stream is written.
    request.on('error', () => {});
    response.on('error', () => {});
    const { socket } = request;
    if (socket.destroyed) return;
    this.#idle.delete(socket);
    response.once('finish', () => {
      if (this.#isClosing) socket.destroySoon();
    });
    // One request per event-loop iteration. Node reads up to 2 MiB of a socket at once, which may be thousands of them.
    const over = new Promise<void>((resolve) => response.on('close', () => setImmediate(resolve)));
    const before = this.#requests.enter(socket, over);
    if (before === false) {
      socket.destroy();
      return;
    }
    if (before !== undefined) await before;
    if (response.destroyed) return;
    const path = (request.url ?? '/').split('?', 1)[0] ?? '/';
    try {
      refuseWebPage(request);
      for (const route of await this.#routes)
        if (await route(path, request, response)) return finish(request, response);
      respondError(response, 404, '404 page not found');
    } catch (error) {
      this.#fail(error, path, response);
      // A violated invariant must end the member.
      if (error instanceof AssertionError) throw error;
    }
    finish(request, response);
  }

  #fail(error: unknown, path: string, response: ServerResponse): void {
    if (response.destroyed || response.headersSent) response.destroy();
    else if (error instanceof HttpFailure) respondError(response, error.status, error.message);
    else if (error instanceof BodyEndedError) respondError(response, 400, error.message);
    else {
      this.#options.logger.error('peer request failed', { path, error });
      respondError(response, 500, 'Internal Server Error');
    }
  }
}

/** A page could otherwise pose as a member, in particular of a cluster on its visitor's machine. Throws HttpFailure. */
function refuseWebPage({ headers, socket }: IncomingMessage): void {
  const header = (name: string): string | undefined => headers[name]?.toString();
  const isRebound = mayBeBrowser(header) && !('encrypted' in socket) && mayBeRebound(header);
  if (headers.origin !== undefined || isRebound) throw new HttpFailure(403, 'the peer port serves no web page');
}

/** Closes the connection if the response ended before the request was fully read, instead of draining the body. */
function finish(request: IncomingMessage, response: ServerResponse): void {
  if (!response.writableEnded) return;
  if (request.complete) request.resume();
  else if (response.writableFinished) request.destroy();
  else response.once('finish', () => request.destroy());
}
