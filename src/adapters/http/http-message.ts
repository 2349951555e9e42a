/** HTTP requests and responses as the endpoints see them, independent of the HTTP version. */

export interface HttpRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** The raw query string including its question mark, or empty if there is none. */
  readonly search: string;
  /** `name` in lower case. */
  header(name: string): string | undefined;
  readonly isTls: boolean;
  /** Queues are fair among connections. Requests without an ID count as one. */
  readonly connectionId?: symbol | undefined;
  /** The client's address and port, for the log. */
  readonly remote?: string | undefined;
  /** May be read at most once. Throws if the client disconnects before the body ends. */
  readonly body: AsyncIterable<Uint8Array>;
  /** See HttpExchange. */
  expectBody?(bytes: number): void;
  /** Aborted if the client disconnects before it has received the complete response. */
  readonly signal: AbortSignal;
  /** Closes the request's connection (on HTTP/2, its stream), even in the middle of a response. */
  abort(): void;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** An iterable is streamed. Its iterator is closed if the client disconnects. */
  readonly body: string | Uint8Array | AsyncIterable<BodyPart>;
  /** Called while a streamed body is sent, with the bytes that the connection has just taken. */
  readonly onProgress?: (bytes: number) => void;
}

/** Over HTTP/1.1, each part is one chunk. A part that is too long to keep in memory comes as several texts. */
export type BodyPart = string | { readonly byteLength: number; readonly texts: AsyncIterable<string> };

export async function* textsOf(parts: AsyncIterable<BodyPart>): AsyncGenerator<string> {
  for await (const part of parts) {
    if (typeof part === 'string') yield part;
    else yield* part.texts;
  }
}

/** The memory pool's evictor expects this much progress between two checks. */
const PIECE_BYTES = 16 * 1024;

/** Splits a part of a streamed body. Reports each piece as sent when the caller asks for the next. */
export function* piecesOf(part: Uint8Array, onProgress: HttpResponse['onProgress']): Generator<Uint8Array> {
  for (let at = 0; at < part.length; at += PIECE_BYTES) {
    const piece = part.subarray(at, at + PIECE_BYTES);
    yield piece;
    onProgress?.(piece.length);
  }
}

export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>;

const TEXT = 'text/plain; charset=utf-8';

/** A plain-text response. */
export function text(status: number, body: string): HttpResponse {
  return { status, headers: { 'Content-Type': TEXT }, body };
}

/** An error or short status, formatted like Go's http.Error: the text, a newline and a `nosniff` header. */
export function plainStatus(status: number, message: string, headers: Record<string, string> = {}): HttpResponse {
  return {
    status,
    headers: { ...headers, 'Content-Type': TEXT, 'X-Content-Type-Options': 'nosniff' },
    body: `${message}\n`,
  };
}

export function notFound(): HttpResponse {
  return plainStatus(404, '404 page not found');
}

/** A 307 redirect to `path`, with the same HTML body as Go's net/http. */
export function movedTo(path: string, { method, search }: Pick<HttpRequest, 'method' | 'search'>): HttpResponse {
  const location = encodeURI(path).replace(/[?#]/g, encodeURIComponent) + search;
  const headers = { Location: location };
  if (method !== 'GET' && method !== 'HEAD') return { status: 307, headers, body: '' };
  const html = { ...headers, 'Content-Type': 'text/html; charset=utf-8' };
  return { status: 307, headers: html, body: `<a href="${escapeHtml(location)}">Temporary Redirect</a>.\n\n` };
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (char) => ENTITIES[char] ?? '');
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&#34;',
  "'": '&#39;',
};

export function methodNotAllowed(allowed: string): HttpResponse {
  return plainStatus(405, 'Method Not Allowed', { Allow: allowed });
}

/** JSON as Go encodes it: characters that are special in HTML are escaped too. */
export function goJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[<>&\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
