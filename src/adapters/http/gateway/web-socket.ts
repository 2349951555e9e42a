/**
 * The JSON gateway over WebSockets, for clients without full-duplex HTTP (etcd-behaviour §5.3). Each incoming message
 * is a part of the request body, and each line of the response is sent as a message. The auth token comes in a cookie,
 * or as the subprotocol after `Bearer`.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { WebSocketServer, type WebSocket } from 'ws';
import { remoteOf } from '#core/base/ip-address.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { ExchangeMemory } from '../exchange-memory.ts';
import { piecesOf, textsOf, type HttpRequest, type HttpResponse } from '../http-message.ts';
import { parseTarget } from '../http-target.ts';
import type { JsonGateway } from './gateway.ts';
import { JsonScanner } from './json-scanner.ts';
import { WebSocketInput } from './web-socket-input.ts';

const BEARER = 'Bearer';
const TOKEN_COOKIE = /(?:^|;)\s*token=([^;]*)/;
const FORWARDED: ReadonlySet<string> = new Set(['origin', 'referer']);
const GOING_AWAY = 1001;
const FAILED = 1011;

export class WebSocketGateway {
  readonly #gateway: JsonGateway;
  readonly #pool: MemoryPool;
  readonly #server: WebSocketServer;

  constructor(gateway: JsonGateway, pool: MemoryPool) {
    this.#gateway = gateway;
    this.#pool = pool;
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: true,
      maxPayload: gateway.bodyBytesMax,
      perMessageDeflate: false,
      // The client also offers its token as a subprotocol, and that must not be echoed.
      handleProtocols: (protocols) => (protocols.has(BEARER) ? BEARER : false),
    });
  }

  /** Upgrades the connection and serves it. */
  accept(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#server.handleUpgrade(message, socket, head, (client) => {
      void this.#serve(message, client);
    });
  }

  /** Closes every WebSocket with "going away". */
  stop(): void {
    for (const client of this.#server.clients) client.close(GOING_AWAY);
  }

  async #serve(message: IncomingMessage, client: WebSocket): Promise<void> {
    const gone = new AbortController();
    client.on('error', () => client.terminate());
    client.on('close', () => gone.abort());
    const held = new ExchangeMemory(this.#pool, {
      connectionId: Symbol(),
      remote: remoteOf(message.socket),
      abort: () => client.terminate(),
    });
    message.socket.on('data', ({ length }: Buffer) => this.#pool.noteGarbage(length));
    const request = this.#requestOf(message, client, gone.signal, held);
    try {
      const { body, onProgress } = await this.#gateway.handle(request);
      for await (const fragment of fragmentsOf(body)) {
        if (gone.signal.aborted) break;
        await send(client, fragment, onProgress);
      }
      client.close();
    } catch {
      client.close(FAILED);
    } finally {
      held.close();
    }
  }

  #requestOf(message: IncomingMessage, client: WebSocket, signal: AbortSignal, held: ExchangeMemory): HttpRequest {
    const target = parseTarget((message.url ?? '/').replace(/^\/v3beta\//, '/v3/'));
    const token = tokenOf(message);
    const parts = new WebSocketInput(client, message.socket, held, this.#gateway.bodyBytesMax);
    return {
      ...target,
      method: 'POST',
      connectionId: held.connection,
      remote: held.remote,
      isTls: message.socket instanceof TLSSocket,
      signal,
      body: this.#gateway.takesStream(target.path) ? parts : firstValue(parts, this.#gateway.bodyBytesMax),
      abort: () => client.terminate(),
      header: (name) => {
        if (name === 'authorization') return token;
        const value = FORWARDED.has(name) ? message.headers[name] : undefined;
        return Array.isArray(value) ? value[0] : value;
      },
    };
  }
}

/** Returns the auth token, if any. As in etcd, the cookie takes precedence. */
function tokenOf({ headers }: IncomingMessage): string | undefined {
  const cookie = TOKEN_COOKIE.exec(headers.cookie ?? '')?.[1];
  if (cookie !== undefined) return `${BEARER} ${cookie}`;
  const [, token] = (headers['sec-websocket-protocol'] ?? '').split(`${BEARER},`, 2);
  return token === undefined ? undefined : `${BEARER} ${token.trim()}`;
}

/**
 * Ends the body after the first complete JSON value. A non-streaming request has only one, and a WebSocket client
 * cannot half-close to mark the end.
 */
async function* firstValue(parts: AsyncIterable<Uint8Array>, bytesMax: number): AsyncGenerator<Uint8Array> {
  const scanner = new JsonScanner(bytesMax);
  for await (const part of parts) {
    for (const value of scanner.push(part)) {
      yield Buffer.from(value);
      return;
    }
  }
}

interface Fragment {
  readonly text: string;
  readonly endsLine: boolean;
}

/** Splits the body at line ends. It never joins parts: the memory pool counts a part only until the next is taken. */
async function* fragmentsOf(body: HttpResponse['body']): AsyncGenerator<Fragment> {
  const parts =
    typeof body === 'string' || body instanceof Uint8Array ? [`${Buffer.from(body).toString()}\n`] : textsOf(body);
  let isInLine = false;
  for await (const part of parts) {
    const texts = part.split('\n');
    for (const [at, text] of texts.entries()) {
      if (text === '' && !isInLine) continue;
      isInLine = at === texts.length - 1;
      yield { text, endsLine: !isInLine };
    }
  }
  if (isInLine) yield { text: '', endsLine: true };
}

/** Resolves when the fragment is written to the socket or the client is gone. */
async function send(
  client: WebSocket,
  { text, endsLine }: Fragment,
  onProgress: HttpResponse['onProgress'],
): Promise<void> {
  const bytes = Buffer.from(text);
  let leftBytes = bytes.length;
  for (const piece of text === '' ? [bytes] : piecesOf(bytes, onProgress)) {
    if (client.readyState !== client.OPEN) return;
    leftBytes -= piece.length;
    await new Promise((resolve) => client.send(piece, { binary: false, fin: endsLine && leftBytes === 0 }, resolve));
  }
}
