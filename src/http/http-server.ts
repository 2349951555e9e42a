/** HTTP/1.1 over connections that somebody else accepted. */

import http from 'node:http';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Logger } from '../ports/logger.ts';
import { RequestQueue } from '../server/callers/request-queue.ts';
import type { HttpHandler, HttpRequest } from './http-message.ts';
import { parseTarget } from './http-target.ts';
import { SafeHandler } from './safe-handler.ts';

/** How long a connection may stay without a request, or without the next byte of one. */
export const IDLE_TIMEOUT_MS = 300_000;
/** From the first byte of a request to the end of its headers. */
const HEADERS_TIMEOUT_MS = 20_000;

/**
 * The overhead of chunked encoding that a request may have: so many bytes, and so many for each byte of its body. A body in
 * chunks of one byte takes six times its length.
 */
const WRAPPING_MIN = 256 * 1024;
const WRAPPING_FACTOR = 4;

/** Takes over connections that go on as WebSockets. */
export interface WebSocketHandler {
  /** Whether this request asks for an upgrade that is known here; others are answered as if they had not asked. */
  isFor(message: IncomingMessage): boolean;
  accept(message: IncomingMessage, socket: Socket, head: Buffer): void;
}

export class HttpServer {
  readonly #handler: SafeHandler;
  readonly #server: http.Server;
  /** Open connections, and for each how many requests it is being answered. */
  readonly #busy = new Map<Socket, number>();
  readonly #turns = new RequestQueue();
  readonly #webSockets: WebSocketHandler | undefined;
  #isStopping = false;
  #onEmpty: (() => void) | undefined;

  constructor(
    handler: HttpHandler,
    logger: Logger,
    idleTimeoutMs = IDLE_TIMEOUT_MS,
    headersTimeoutMs = HEADERS_TIMEOUT_MS,
    webSockets?: WebSocketHandler,
  ) {
    this.#webSockets = webSockets;
    this.#handler = new SafeHandler(handler, logger);
    const options = {
      keepAliveTimeout: idleTimeoutMs,
      requestTimeout: 0,
      headersTimeout: headersTimeoutMs,
      connectionsCheckingInterval: headersTimeoutMs / 4,
      // Whoever would rather speak another protocol, such as HTTP/2, is answered in this one.
      shouldUpgradeCallback: (message: IncomingMessage) => this.#isWebSocket(message),
    };
    this.#server = http.createServer(options, (request, response) => void this.#serve(request, response));
    this.#server.on('upgrade', (message: IncomingMessage, socket: Socket, head: Buffer) => {
      this.#upgrade(message, socket, head);
    });
    // Node enforces headersTimeout only for a server that listens. This one gets its connections from elsewhere, so it is
    // told that it does.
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
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.#busy.delete(socket);
      if (this.#busy.size === 0) this.#onEmpty?.();
    });
    this.#server.emit('connection', socket);
  }

  /** Closes idle connections now, busy ones after their answer or, by force, after `graceMs`. */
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

  /** From now on the connection is busy until it ends. */
  #upgrade(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#busy.set(socket, 1);
    socket.setTimeout(0);
    this.#webSockets?.accept(message, socket, head);
  }

  async #serve(message: IncomingMessage, out: ServerResponse): Promise<void> {
    const { socket } = message;
    if (socket.destroyed) return;
    const before = this.#turns.enter(socket, new Promise((resolve) => out.on('close', resolve)));
    if (before === false) {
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
    out.on('finish', () => {
      // The next request would begin somewhere behind the rest of this one.
      if (!message.complete) socket.end();
    });
    if (before !== undefined) await before;
    if (out.destroyed) return;
    const request = new NodeRequest(message, out);
    const response = await this.#handler.answer(request);
    if (!request.isBodyRead) message.resume();
    if (this.#isStopping) out.setHeader('Connection', 'close');
    const { status, headers, body } = response;
    if (typeof body === 'string' || body instanceof Uint8Array) {
      out.writeHead(status, { ...headers, 'Content-Length': Buffer.byteLength(body) });
      out.end(body);
    } else {
      out.writeHead(status, headers);
      out.flushHeaders();
      await this.#sendParts(request.path, out, body);
    }
  }

  async #sendParts(path: string, out: ServerResponse, parts: AsyncIterable<string>): Promise<void> {
    try {
      for await (const part of parts) {
        if (out.destroyed) return;
        if (!out.write(part)) await drained(out);
      }
      out.end();
    } catch (error) {
      // The client sees that the answer is cut short.
      this.#handler.logFailure(path, error);
      out.destroy();
    }
  }
}

/** Resolves when more can be written, or never will. */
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

class NodeRequest implements HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly search: string;
  readonly isTls: boolean;
  isBodyRead = false;
  readonly #message: IncomingMessage;
  readonly #gone = new AbortController();

  constructor(message: IncomingMessage, out: ServerResponse) {
    this.#message = message;
    this.method = message.method ?? 'GET';
    ({ path: this.path, query: this.query, search: this.search } = parseTarget(message.url ?? '/'));
    this.isTls = message.socket instanceof TLSSocket;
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

  /** Reading may stop early without an end of the connection. */
  async *#parts(): AsyncGenerator<Uint8Array> {
    const { socket } = this.#message;
    const before = socket.bytesRead;
    let bytes = 0;
    for await (const chunk of this.#message.iterator({ destroyOnReturn: false })) {
      bytes += (chunk as Uint8Array).length;
      if (socket.bytesRead - before > WRAPPING_MIN + WRAPPING_FACTOR * bytes) {
        socket.destroy();
        throw new Error('the body comes in chunks that are too small');
      }
      yield chunk as Uint8Array;
    }
  }
}
