/** Opens HTTP requests to peers, over TCP or a unix socket, with or without TLS. */
import { asError } from '#core/base/thrown.ts';
import http, { type ClientRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';
import { isIP, type OnReadOpts, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Clock } from '#core/ports/clock.ts';
import { KEEPALIVE_IDLE_MS, tuneSocket } from '#server/socket-options.ts';
import { NameLookup } from './name-lookup.ts';
import type { PeerAddress } from './peer-address.ts';
import type { PeerTls } from './peer-tls.ts';
import type { PeerTiming } from './timing.ts';

export interface DialerOptions {
  readonly clock: Clock;
  readonly timing: PeerTiming;
  readonly tls?: PeerTls | undefined;
  readonly names?: NameLookup | undefined;
  /** The source address of outgoing connections. By default the system chooses. */
  readonly localAddress?: string | undefined;
}

export interface RequestOptions {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
  /** The connection pool. Without one, the request opens its own connection. */
  readonly connections?: Connections | undefined;
  /** Node's option for reading into a reused buffer. Only for a request with its own connection. */
  readonly onread?: OnReadOpts;
  /** The request is idempotent, so it is retried if a pooled connection turns out to be closed. */
  readonly isRepeatable?: boolean;
  /** Overrides the default limit on the response body. */
  readonly responseBytesMax?: number | undefined;
}

interface PooledTlsOptions extends https.RequestOptions {
  readonly peerTls?: PeerTls | undefined;
}

/**
 * Adds the TLS options when it dials. Node does not reuse the connection of a request that brings its own
 * `checkServerIdentity`, so each call would cost a handshake.
 */
class TlsPool extends https.Agent {
  override createConnection(
    options: PooledTlsOptions,
    onCreated?: (error: Error | null, socket: Duplex) => void,
  ): Duplex | null | undefined {
    const host = options.servername || (options.host ?? '');
    const socket = super.createConnection({ ...options, ...options.peerTls?.dialOptions(host) }, onCreated);
    if (socket) options.peerTls?.verifyServer(socket);
    return socket;
  }
}

/** Connections to one peer that are kept open between requests. */
export class Connections {
  readonly http: http.Agent;
  readonly https: https.Agent;

  constructor(max: number) {
    const options = { keepAlive: true, keepAliveMsecs: KEEPALIVE_IDLE_MS, maxSockets: max, maxFreeSockets: max };
    this.http = new http.Agent(options);
    // A resumed TLS session would keep using certificates that may have been replaced.
    this.https = new TlsPool({ ...options, maxCachedSessions: 0 });
  }

  /** Closes the idle connections to the other end of `socket`. */
  closeIdle({ remoteAddress, remotePort }: Socket): void {
    const idle = [this.http, this.https].flatMap((agent) => Object.values(agent.freeSockets).flat());
    for (const other of idle) {
      if (other?.remoteAddress === remoteAddress && other?.remotePort === remotePort) other?.destroy();
    }
  }

  close(): void {
    this.http.destroy();
    this.https.destroy();
  }
}

export interface PeerResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: Buffer;
}

/** The peer had closed a pooled connection. The request may or may not have reached it. */
class StaleConnectionError extends Error {
  override readonly name = 'StaleConnectionError';
}

/** Limit on a buffered response, such as a member list, a hash or an error text. */
const RESPONSE_BYTES_MAX = 4 << 20;

export class Dialer {
  readonly #clock: Clock;
  readonly #timing: PeerTiming;
  readonly #tls: PeerTls | undefined;
  readonly #names: NameLookup;
  /** The source address and its family, so that names resolve only to addresses that are reachable from it. */
  readonly #origin: { readonly localAddress?: string; readonly family?: number };

  constructor(options: DialerOptions) {
    this.#clock = options.clock;
    this.#timing = options.timing;
    this.#tls = options.tls;
    this.#names = options.names ?? new NameLookup();
    const { localAddress } = options;
    this.#origin = localAddress === undefined ? {} : { localAddress, family: isIP(localAddress) };
  }

  /**
   * Opens a request, and calls `onConnected` once it has an established connection. The caller must handle 'error' and
   * end the request.
   */
  request(address: PeerAddress, options: RequestOptions, onConnected: () => void = () => {}): ClientRequest {
    const { method, path, headers, connections, onread } = options;
    // Node abandons an address when it tries the next one, so each must get most of the dial timeout.
    const dialing = {
      lookup: this.#names.lookup,
      autoSelectFamilyAttemptTimeout: Math.ceil(this.#timing.dialMs * 0.75),
    };
    const common = { ...target(address, this.#origin), ...dialing, method, path, headers, onread };
    const request = address.secure
      ? https.request({ ...common, ...this.#tlsOptions(connections) })
      : http.request({ ...common, agent: connections?.http ?? false });
    if (address.secure && 'port' in address) {
      request.once('error', (error) => this.#tls?.dialFailed?.(error, address));
    }
    request.once('socket', (socket) => {
      const connected = (): void => {
        tuneSocket(socket);
        onConnected();
      };
      if (socket.connecting) this.#timeDial(request, socket, address, connected);
      else connected();
    });
    return request;
  }

  #tlsOptions(connections: Connections | undefined): PooledTlsOptions {
    return { agent: connections?.https ?? new TlsPool(), peerTls: this.#tls };
  }

  /** Times each phase of a dial on its own, so that a slow phase does not use up the time of the next. */
  #timeDial(request: ClientRequest, socket: Socket, address: PeerAddress, onConnected: () => void): void {
    const { lookupMs, dialMs, handshakeMs } = this.#timing;
    let cancel = (): void => {};
    const expect = (what: string, withinMs: number): void => {
      cancel();
      cancel = this.#clock.after(withinMs, () => request.destroy(new Error(`no ${what} after ${withinMs} ms`)));
    };
    if ('host' in address && isIP(address.host) === 0) expect(`address for ${address.host}`, lookupMs);
    else expect('connection', dialMs);
    socket.on('connectionAttempt', () => expect('connection', dialMs));
    if (address.secure) socket.once('connect', () => expect('TLS handshake', handshakeMs));
    socket.once(address.secure ? 'secureConnect' : 'connect', () => {
      cancel();
      onConnected();
    });
    socket.once('close', () => cancel());
  }

  /**
   * Sends `body` and reads the complete response. Rejects if the connection fails, if the exchange on it takes longer
   * than `responseMs`, or if `signal` is aborted.
   */
  async exchange(
    address: PeerAddress,
    options: RequestOptions,
    body: Uint8Array,
    responseMs: number,
    signal?: AbortSignal,
  ): Promise<PeerResponse> {
    try {
      return await this.#exchange(address, options, body, responseMs, signal);
    } catch (error) {
      if (options.isRepeatable !== true || !(error instanceof StaleConnectionError)) throw error;
      return this.#exchange(address, { ...options, connections: undefined }, body, responseMs, signal);
    }
  }

  #exchange(
    address: PeerAddress,
    options: RequestOptions,
    body: Uint8Array,
    responseMs: number,
    signal: AbortSignal | undefined,
  ): Promise<PeerResponse> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const headers = { ...options.headers, 'Content-Length': body.length };
      let cancel = (): void => {};
      const request = this.request(address, { ...options, headers }, () => {
        cancel = this.#clock.after(responseMs, () => {
          // A host that vanishes closes nothing, so each of hundreds of idle connections would cost another timeout.
          if (request.socket !== null) options.connections?.closeIdle(request.socket);
          request.destroy(new Error(`no answer after ${responseMs} ms`));
        });
      });
      const abort = (): void => void request.destroy(new Error('stopped'));
      signal?.addEventListener('abort', abort);
      const release = (): void => {
        cancel();
        signal?.removeEventListener('abort', abort);
      };
      let hasResponse = false;
      request.on('error', (error) => {
        const isStale = request.reusedSocket && !hasResponse && 'code' in error && error.code === 'ECONNRESET';
        reject(isStale ? new StaleConnectionError('the peer had closed the connection', { cause: error }) : error);
      });
      request.on('close', release);
      request.on('response', (response) => {
        hasResponse = true;
        readResponse(response, options.responseBytesMax).then(resolve, (error: unknown) => {
          request.destroy();
          reject(asError(error));
        });
      });
      request.end(body);
    });
  }
}

/** Rejects if the response is truncated or too long. */
export async function readResponse(response: IncomingMessage, bytesMax = RESPONSE_BYTES_MAX): Promise<PeerResponse> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (length > bytesMax) throw new Error(`response of more than ${bytesMax} bytes`);
    chunks.push(chunk);
  }
  return { status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) };
}

function target(address: PeerAddress, origin: object): { host: string; port: number } | { socketPath: string } {
  return 'path' in address ? { socketPath: address.path } : { host: address.host, port: address.port, ...origin };
}
