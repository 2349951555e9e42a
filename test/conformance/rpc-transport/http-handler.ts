/** HTTP endpoints for the transport suite: a request echo, responses of any length, and an endless response. */

import type { HttpHandler, HttpRequest, HttpResponse } from '#adapters/http/http-message.ts';
import { text } from '#adapters/http/http-message.ts';

export interface HttpState {
  /** The paths of requests whose client disconnected before the response ended. */
  readonly gone: string[];
}

export function httpHandler(state: HttpState): HttpHandler {
  return async (request) => {
    request.signal.addEventListener('abort', () => state.gone.push(request.path));
    switch (request.path) {
      case '/size':
        return text(200, String(await sizeOf(request)));
      case '/bytes':
        return text(200, 'x'.repeat(Number(request.query.get('count'))));
      case '/parts':
        return { status: 200, headers: {}, body: parts(Number(request.query.get('count'))) };
      case '/never':
        return new Promise<HttpResponse>(() => {});
      case '/idle':
        return { status: 200, headers: {}, body: idle() };
      case '/bug':
        throw new TypeError('a bug');
      case '/headers':
        return { status: 418, headers: { 'X-Long': 'l'.repeat(40_000), 'X-Lines': 'a\r\nb' }, body: '' };
      default:
        return text(200, [request.method, request.path, request.query, request.header('host')].join(' '));
    }
  };
}

async function sizeOf(request: HttpRequest): Promise<number> {
  let bytes = 0;
  for await (const part of request.body) bytes += part.length;
  return bytes;
}

async function* parts(count: number): AsyncGenerator<string> {
  for (let i = 0; i < count; i++) yield `${i}\n`.repeat(1000);
}

async function* idle(): AsyncGenerator<string> {
  yield 'created\n';
  await new Promise(() => {});
}
