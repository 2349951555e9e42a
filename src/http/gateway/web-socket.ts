/**
 * The gateway over WebSockets, for clients whose HTTP cannot send while it receives: each message is a part of the request's body,
 * each line of the answer a message (etcd-behaviour §5.3). A token comes as the subprotocol after `Bearer`, or in a cookie.
 */
import { on } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { WebSocketServer, type WebSocket } from 'ws';
import type { MemoryBudget } from '../../server/callers/memory-budget.ts';
import { RequestMemory } from '../request-memory.ts';
import type { HttpRequest, HttpResponse } from '../http-message.ts';
import { parseTarget } from '../http-target.ts';
import type { JsonGateway } from './gateway.ts';
import { JsonScanner } from './json-scanner.ts';

const BEARER = 'Bearer';
const TOKEN_COOKIE = /(?:^|;)\s*token=([^;]*)/;
const FORWARDED: ReadonlySet<string> = new Set(['origin', 'referer']);
const LINE_END = Buffer.from('\n');
/** Messages that wait to be read, before the client is held back. */
const WAITING_MAX = 1;
const GOING_AWAY = 1001;
const FAILED = 1011;

export class WebSocketGateway {
  readonly #gateway: JsonGateway;
  readonly #held: MemoryBudget;
  readonly #server: WebSocketServer;

  constructor(gateway: JsonGateway, held: MemoryBudget) {
    this.#gateway = gateway;
    this.#held = held;
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: true,
      maxPayload: gateway.bodyBytesMax,
      perMessageDeflate: false,
      // It offers the token, too: that must not be echoed.
      handleProtocols: (protocols) => (protocols.has(BEARER) ? BEARER : false),
    });
  }

  /** Takes the connection over, and answers it. */
  accept(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#server.handleUpgrade(message, socket, head, (client) => {
      void this.#serve(message, client);
    });
  }

  /** Tells every client to go. */
  stop(): void {
    for (const client of this.#server.clients) client.close(GOING_AWAY);
  }

  async #serve(message: IncomingMessage, client: WebSocket): Promise<void> {
    const gone = new AbortController();
    client.on('error', () => client.terminate());
    client.on('close', () => gone.abort());
    const held = new RequestMemory(this.#held, () => client.terminate());
    const request = this.#requestOf(message, client, gone.signal, held);
    try {
      const { body } = await this.#gateway.handle(request);
      for await (const line of linesOf(body)) {
        if (gone.signal.aborted) break;
        await send(client, line);
      }
      client.close();
    } catch {
      client.close(FAILED);
    } finally {
      held.over();
    }
  }

  #requestOf(message: IncomingMessage, client: WebSocket, signal: AbortSignal, held: RequestMemory): HttpRequest {
    const target = parseTarget((message.url ?? '/').replace(/^\/v3beta\//, '/v3/'));
    const token = tokenOf(message);
    const parts = partsOf(client, message.socket, held);
    return {
      ...target,
      method: 'POST',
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

/** As etcd does it: the cookie wins. undefined: there is none. */
function tokenOf({ headers }: IncomingMessage): string | undefined {
  const cookie = TOKEN_COOKIE.exec(headers.cookie ?? '')?.[1];
  if (cookie !== undefined) return `${BEARER} ${cookie}`;
  const [, token] = (headers['sec-websocket-protocol'] ?? '').split(`${BEARER},`, 2);
  return token === undefined ? undefined : `${BEARER} ${token.trim()}`;
}

/** Listens from now on, so that no message is missed before somebody reads. */
function partsOf(client: WebSocket, socket: Socket, held: RequestMemory): AsyncIterable<Uint8Array> {
  const messages = on(client, 'message', { close: ['close'], highWaterMark: WAITING_MAX, lowWaterMark: WAITING_MAX });
  // The library keeps what it has of a message until that is whole.
  let unfinishedBytes = 0;
  socket.prependListener('data', (chunk: Buffer) => {
    unfinishedBytes += chunk.length;
    held.changed(chunk.length);
  });
  client.on('message', (data: Buffer) => {
    held.changed(data.length - unfinishedBytes);
    unfinishedBytes = 0;
  });
  return (async function* () {
    for await (const [data] of messages as AsyncIterable<[Buffer]>) {
      held.changed(-data.length);
      yield data;
      yield LINE_END;
    }
  })();
}

/** The client goes on listening, and does not end its side: the first whole value is all that a request without a stream has. */
async function* firstValue(parts: AsyncIterable<Uint8Array>, bytesMax: number): AsyncGenerator<Uint8Array> {
  const scanner = new JsonScanner(bytesMax);
  for await (const part of parts) {
    for (const value of scanner.push(part)) {
      yield Buffer.from(value);
      return;
    }
  }
}

/** Empty ones are left out. */
async function* linesOf(body: HttpResponse['body']): AsyncGenerator<string> {
  let rest = '';
  const parts = typeof body === 'string' || body instanceof Uint8Array ? [Buffer.from(body).toString()] : body;
  for await (const part of parts) {
    const lines = (rest + part).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) if (line !== '') yield line;
  }
  if (rest !== '') yield rest;
}

/** Resolves when the system has taken it, or the client is gone. */
function send(client: WebSocket, line: string): Promise<void> {
  return new Promise((resolve) => client.send(line, () => resolve()));
}
