/** Serves the HTTP endpoints over HTTP/2. The gRPC transports manage the connections and streams. */
import type { Logger } from '#core/ports/logger.ts';
import type { HttpExchange, HttpExchangeHandler } from '#server/callers/http-exchange.ts';
import { piecesOf, textsOf, type HttpHandler, type HttpRequest, type HttpResponse } from './http-message.ts';
import { parseTarget } from './http-target.ts';
import { SafeHandler } from './safe-handler.ts';

const CONTROL_CHARACTERS = /[^\P{Cc}\t]/gu;

export function overHttp2(handler: HttpHandler, logger: Logger): HttpExchangeHandler {
  const safe = new SafeHandler(handler, logger);
  return (exchange) => {
    const request = requestOf(exchange);
    serve(safe, exchange, request).catch((error: unknown) => {
      // Abort, so that the client can tell that the response is truncated.
      if (!exchange.signal.aborted) safe.logFailure(request.path, error);
      exchange.abort();
    });
  };
}

async function serve(handler: SafeHandler, exchange: HttpExchange, request: HttpRequest): Promise<void> {
  const { status, headers, body, onProgress } = await handler.handle(request);
  const fields = fieldsOf(headers);
  const isHead = exchange.method === 'HEAD';
  if (typeof body === 'string' || body instanceof Uint8Array) {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body;
    const isEmpty = isHead || bytes.length === 0;
    exchange.respond(status, { ...fields, 'content-length': String(bytes.length) }, isEmpty);
    if (isEmpty) return;
    void exchange.write(bytes);
    exchange.end();
  } else {
    exchange.respond(status, fields, isHead);
    await sendParts(exchange, body, onProgress);
  }
}

/** Converts headers to wire form: lower-case names, and values as UTF-8 (one char per byte) without line breaks. */
function fieldsOf(headers: HttpResponse['headers']): Record<string, string> {
  const fields: Record<string, string> = { date: new Date().toUTCString() };
  for (const [name, value] of Object.entries(headers)) {
    fields[name.toLowerCase()] = Buffer.from(value.replace(CONTROL_CHARACTERS, ' ')).toString('latin1');
  }
  return fields;
}

/** Starts the iterator even if the client needs no body, because a generator only runs its cleanup once started. */
async function sendParts(
  exchange: HttpExchange,
  parts: Exclude<HttpResponse['body'], string | Uint8Array>,
  onProgress: HttpResponse['onProgress'],
): Promise<void> {
  for await (const part of textsOf(parts)) {
    if (exchange.signal.aborted || exchange.method === 'HEAD') return;
    for (const piece of piecesOf(Buffer.from(part), onProgress)) {
      if (exchange.signal.aborted) return;
      await exchange.write(piece);
    }
  }
  exchange.end();
}

function requestOf(exchange: HttpExchange): HttpRequest {
  const { method, target, isTls, connectionId, remote, signal } = exchange;
  return {
    ...parseTarget(target),
    method,
    isTls,
    connectionId,
    remote,
    signal,
    expectBody: (bytes) => exchange.expectBody?.(bytes),
    header: (name) => exchange.header(name),
    abort: () => exchange.abort(),
    get body() {
      return exchange.body;
    },
  };
}
