/** An HTTP/1.1 server for connections accepted by a listener. */

import http from 'node:http';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { TLSSocket } from 'node:tls';
import { remoteOf } from '#core/base/ip-address.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { RequestQueue } from '#server/callers/request-queue.ts';
import { piecesOf } from './http-message.ts';
import type { BodyPart, HttpHandler, HttpRequest, HttpResponse } from './http-message.ts';
import { parseTarget } from './http-target.ts';
import { SafeHandler } from './safe-handler.ts';

/** How long a connection may stay without a request, or without the next byte of one. */
export const IDLE_TIMEOUT_MS = 300_000;
/** Time limit from the first byte of a request to the end of its headers. */
const HEADERS_TIMEOUT_MS = 20_000;
/** The errors with which Node closes a connection whose headers are too large or too slow. */
const HEADER_ERRORS: ReadonlySet<string> = new Set(['HPE_HEADER_OVERFLOW', 'ERR_HTTP_REQUEST_TIMEOUT']);

/**
 * Limit on a request's size on the wire: a fixed allowance plus a multiple of the body size. It rejects tiny chunks: in
 * chunked encoding, a body of one-byte chunks takes six times its length.
 */
const CHUNKING_OVERHEAD_BYTES = 256 * 1024;
const CHUNKING_FACTOR = 4;
/** The longest unread body after which a connection stays open. */
const DISCARDED_BYTES_MAX = 16 * 1024 ** 2;
/**
 * The kernel enlarges the receive buffer of a connection that has carried a longer body. HTTP/1.1 cannot keep the next
 * body out of that buffer, so in a shortage the client must open a new connection.
 */
const RECEIVE_BUFFER_BYTES = 128 * 1024;
/** ASCII text up to this size goes to the socket as a string. A Buffer would stay as garbage, and force collections. */
const ASCII_BYTES_MAX = 32 * 1024;

/** Takes ownership of connections that upgrade to WebSocket. */
export interface WebSocketHandler {
  /** Whether to accept this upgrade request. Otherwise it is served as an ordinary request. */
  isFor(message: IncomingMessage): boolean;
  accept(message: IncomingMessage, socket: Socket, head: Buffer): void;
}

type Pool = Pick<MemoryPool, 'noteGarbage' | 'spareBytes'>;

export class HttpServer {
  readonly #handler: SafeHandler;
  readonly #server: http.Server;
  /** Open connections, each with its number of in-flight requests. */
  readonly #busy = new Map<Socket, number>();
  readonly #requestQueue = new RequestQueue();
  readonly #webSockets: WebSocketHandler | undefined;
  readonly #refusals: Refusals;
  readonly #pool: Pool;
  #isStopping = false;
  #onEmpty: (() => void) | undefined;

  constructor(
    handler: HttpHandler,
    logger: Logger,
    idleTimeoutMs = IDLE_TIMEOUT_MS,
    headersTimeoutMs = HEADERS_TIMEOUT_MS,
    webSockets?: WebSocketHandler,
    refusals = new Refusals(logger),
    pool: Pool = { noteGarbage: () => {}, spareBytes: Infinity },
  ) {
    this.#pool = pool;
    this.#refusals = refusals;
    this.#webSockets = webSockets;
    this.#handler = new SafeHandler(handler, logger);
    const options = {
      keepAliveTimeout: idleTimeoutMs,
      requestTimeout: 0,
      headersTimeout: headersTimeoutMs,
      connectionsCheckingInterval: headersTimeoutMs / 4,
      // Requests to upgrade to any other protocol, such as HTTP/2, are served over HTTP/1.1.
      shouldUpgradeCallback: (message: IncomingMessage) => this.#isWebSocket(message),
    };
    this.#server = http.createServer(options, (request, response) => void this.#serve(request, response));
    this.#server.on('upgrade', (message: IncomingMessage, socket: Socket, head: Buffer) => {
      this.#upgrade(message, socket, head);
    });
    // Node enforces headersTimeout only after 'listening'. This server never listens itself, so emit the event.
    this.#server.emit('listening');
    // The only timeout that works for a server that does not listen itself.
    this.#server.setTimeout(idleTimeoutMs, (socket) => {
      if (this.#busy.get(socket) === 0) socket.destroy();
    });
  }

  get connections(): number {
    return this.#busy.size;
  }

  accept(socket: Socket): void {
    this.#busy.set(socket, 0);
    const remote = remoteOf(socket);
    socket.on('error', ({ code, message }: NodeJS.ErrnoException) => {
      if (code !== undefined && HEADER_ERRORS.has(code)) this.#refusals.record('headers', { remote, reason: message });
      socket.destroy();
    });
    socket.on('close', () => {
      this.#busy.delete(socket);
      if (this.#busy.size === 0) this.#onEmpty?.();
    });
    this.#server.emit('connection', socket);
  }

  /** Closes idle connections now and busy ones after their response. Destroys any that remain after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    this.#server.close();
    for (const [socket, requests] of this.#busy) if (requests === 0) socket.destroy();
    if (this.#busy.size === 0) return;
    const empty = new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });
    const force = setTimeout(() => {
      for (const socket of this.#busy.keys()) socket.destroy();
    }, graceMs);
    await empty;
    clearTimeout(force);
  }

  #isWebSocket(message: IncomingMessage): boolean {
    return message.headers.upgrade?.toLowerCase() === 'websocket' && this.#webSockets?.isFor(message) === true;
  }

  /** An upgraded connection counts as busy until it closes. */
  #upgrade(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#busy.set(socket, 1);
    socket.setTimeout(0);
    this.#webSockets?.accept(message, socket, head);
  }

  async #serve(message: IncomingMessage, out: ServerResponse): Promise<void> {
    const { socket } = message;
    if (socket.destroyed) return;
    const before = this.#requestQueue.enter(socket, new Promise((resolve) => out.on('close', resolve)));
    if (before === false) {
      this.#refusals.record('flood', { remote: remoteOf(socket), reason: 'too many pipelined requests' });
      socket.destroy();
      return;
    }
    this.#busy.set(socket, (this.#busy.get(socket) ?? 0) + 1);
    out.on('close', () => {
      const requests = this.#busy.get(socket);
      if (requests === undefined) return;
      this.#busy.set(socket, requests - 1);
      if (this.#isStopping && requests === 1) socket.end();
    });
    const declaredBytes = Number(message.headers['content-length']);
    const isShort = declaredBytes <= DISCARDED_BYTES_MAX;
    out.on('finish', () => {
      // The rest of the body is discarded. Closing would race with the client's next request, so only a long rest causes it.
      if (!message.complete && !isShort) socket.end();
    });
    if (before !== undefined) await before;
    // The response before this one may have closed the connection.
    if (out.destroyed || !socket.writable) return;
    const discardBody = (): void =>
      void message.on('data', ({ length }: Buffer) => this.#pool.noteGarbage(length)).resume();
    const request = new NodeRequest(message, out, this.#refusals, discardBody);
    const { status, headers, body, onProgress } = await this.#handler.handle(request);
    if (!request.isBodyRead) discardBody();
    const isWhole = typeof body === 'string' || body instanceof Uint8Array;
    const isRetired = isWhole && isShort && declaredBytes > RECEIVE_BUFFER_BYTES && this.#pool.spareBytes <= 0;
    if (this.#isStopping || isRetired) out.setHeader('Connection', 'close');
    if (isWhole) {
      out.writeHead(status, { ...headers, 'Content-Length': Buffer.byteLength(body) });
      if (isRetired && !message.complete) await endAfterRequest(message, out, body);
      else out.end(body);
    } else {
      out.writeHead(status, headers);
      out.flushHeaders();
      await this.#sendParts(request.path, out, body, onProgress);
    }
  }

  async #sendParts(
    path: string,
    out: ServerResponse,
    parts: AsyncIterable<BodyPart>,
    onProgress: HttpResponse['onProgress'],
  ): Promise<void> {
    try {
      // Node would make a chunk of each piece. As in etcd, a part is one chunk: some clients parse each as a JSON value.
      const isChunked = out.chunkedEncoding;
      out.chunkedEncoding = false;
      for await (const part of parts) {
        if (out.destroyed) return;
        if (part !== '') await sendPart(out, part, isChunked, onProgress);
      }
      out.chunkedEncoding = isChunked;
      out.end();
    } catch (error) {
      // Destroy the connection, so that the client can tell that the response is truncated.
      if (!out.destroyed) this.#handler.logFailure(path, error);
      out.destroy();
    }
  }
}

/** Responds at once, but closes later: unread data would reset the connection, and the client could lose the response. */
async function endAfterRequest(
  message: IncomingMessage,
  out: ServerResponse,
  body: string | Uint8Array,
): Promise<void> {
  out.flushHeaders();
  out.write(body);
  message.once('timeout', () => message.socket.destroy());
  await finished(message).catch(() => {});
  out.end();
}

async function sendPart(
  out: ServerResponse,
  part: BodyPart,
  isChunked: boolean,
  onProgress: HttpResponse['onProgress'],
): Promise<void> {
  const byteLength = typeof part === 'string' ? Buffer.byteLength(part) : part.byteLength;
  if (isChunked) out.write(`${byteLength.toString(16)}\r\n`, 'latin1');
  if (typeof part === 'string') await sendText(out, part, onProgress, byteLength);
  else {
    for await (const text of part.texts) {
      if (out.destroyed) return;
      await sendText(out, text, onProgress);
    }
  }
  if (isChunked && !out.destroyed) out.write('\r\n', 'latin1');
}

async function sendText(
  out: ServerResponse,
  text: string,
  onProgress: HttpResponse['onProgress'],
  byteLength = Buffer.byteLength(text),
): Promise<void> {
  if (byteLength === text.length && byteLength <= ASCII_BYTES_MAX) {
    if (!out.write(text, 'latin1')) await drained(out);
    onProgress?.(byteLength);
    return;
  }
  for (const piece of piecesOf(Buffer.from(text), onProgress)) {
    if (out.destroyed) return;
    if (!out.write(piece)) await drained(out);
  }
}

/** Resolves when the response drains or closes. */
function drained(out: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      out.off('drain', done).off('close', done);
      resolve();
    };
    out.on('drain', done).on('close', done);
    if (out.destroyed) done();
  });
}

const connectionIds = new WeakMap<object, symbol>();

class NodeRequest implements HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly search: string;
  readonly isTls: boolean;
  readonly connectionId: symbol;
  readonly remote: string;
  isBodyRead = false;
  readonly #message: IncomingMessage;
  readonly #gone = new AbortController();
  readonly #refusals: Refusals;
  readonly #discardBody: () => void;

  constructor(message: IncomingMessage, out: ServerResponse, refusals: Refusals, discardBody: () => void) {
    this.#refusals = refusals;
    this.#discardBody = discardBody;
    this.#message = message;
    this.method = message.method ?? 'GET';
    ({ path: this.path, query: this.query, search: this.search } = parseTarget(message.url ?? '/'));
    this.isTls = message.socket instanceof TLSSocket;
    this.connectionId = connectionIds.get(message.socket) ?? Symbol();
    connectionIds.set(message.socket, this.connectionId);
    this.remote = remoteOf(message.socket);
    out.on('close', () => {
      if (!out.writableFinished) this.#gone.abort();
    });
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  get body(): AsyncIterable<Uint8Array> {
    this.isBodyRead = true;
    return this.#parts();
  }

  abort(): void {
    this.#message.socket.destroy();
  }

  header(name: string): string | undefined {
    const value = this.#message.headers[name];
    return Array.isArray(value) ? value[0] : value;
  }

  /** The reader may stop early without closing the connection. */
  async *#parts(): AsyncGenerator<Uint8Array> {
    const { socket } = this.#message;
    const before = socket.bytesRead;
    let bytes = 0;
    try {
      for await (const chunk of this.#message.iterator({ destroyOnReturn: false })) {
        bytes += (chunk as Uint8Array).length;
        if (socket.bytesRead - before > CHUNKING_OVERHEAD_BYTES + CHUNKING_FACTOR * bytes) {
          const reason = 'the body comes in chunks that are too small';
          this.#refusals.record('flood', { remote: remoteOf(socket), reason });
          socket.destroy();
          throw new Error(reason);
        }
        yield chunk as Uint8Array;
      }
    } finally {
      // A paused socket would keep its buffers, and miss that the client has left.
      this.#discardBody();
    }
  }
}
