/** A plain HTTP exchange on a node:http2 stream. */

import http2 from 'node:http2';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { TLSSocket } from 'node:tls';
import { remoteOf } from '#core/base/ip-address.ts';
import type { Holder, OwedVisitor } from '#server/callers/evictor.ts';
import type { Permit } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { HttpExchange } from '#server/callers/http-exchange.ts';

/** Estimated memory of an exchange, including its handler's state. */
const EXCHANGE_BYTES = 16 * 1024;

const connectionIds = new WeakMap<object, symbol>();

export class NodeHttpExchange implements HttpExchange, Holder {
  readonly method: string;
  readonly target: string;
  readonly isTls: boolean;
  readonly connectionId: symbol;
  readonly remote: string;
  readonly isSingleCall = true;
  movedBytes = 0;
  readonly #stream: ServerHttp2Stream;
  readonly #headers: IncomingHttpHeaders;
  readonly #permit: Permit;
  readonly #gone = new AbortController();
  #isResponseComplete = false;

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, pool: MemoryPool) {
    this.#stream = stream;
    this.#headers = headers;
    this.#permit = pool.calls.charge(EXCHANGE_BYTES);
    this.method = headers[':method'] ?? '';
    this.target = headers[':path'] ?? '';
    this.isTls = stream.session?.socket instanceof TLSSocket;
    this.remote = remoteOf(stream.session?.socket ?? {});
    const session = stream.session ?? stream;
    this.connectionId = connectionIds.get(session) ?? Symbol();
    connectionIds.set(session, this.connectionId);
    pool.evictor.join(this);
    stream.on('error', () => {});
    stream.on('close', () => {
      this.#permit.release();
      pool.evictor.leave(this);
      if (!this.#isResponseComplete || stream.rstCode !== http2.constants.NGHTTP2_NO_ERROR) this.#gone.abort();
    });
  }

  get connection(): symbol {
    return this.connectionId;
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  get body(): AsyncIterable<Uint8Array> {
    const stream = this.#stream;
    const expectsContinue = this.#headers.expect?.toLowerCase() === '100-continue';
    if (expectsContinue && !stream.headersSent && !stream.destroyed) stream.additionalHeaders({ ':status': 100 });
    return stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Uint8Array>;
  }

  header(name: string): string | undefined {
    const value = name === 'host' ? (this.#headers[':authority'] ?? this.#headers.host) : this.#headers[name];
    return Array.isArray(value) ? value[0] : value;
  }

  abort(): void {
    this.#stream.close(http2.constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }

  visitOwed(visit: OwedVisitor): void {
    visit(this.#permit.lane, this.#permit.bytes);
  }

  evict(): void {
    this.abort();
  }

  respond(status: number, headers: Readonly<Record<string, string>>, isEnd: boolean): void {
    if (this.#isOver) return;
    this.#stream.respond({ ...headers, ':status': status }, { endStream: isEnd });
    if (isEnd) this.#onResponseComplete();
  }

  write(part: Uint8Array): Promise<void> | undefined {
    if (this.#isOver) return undefined;
    const stream = this.#stream;
    this.#hold(part.length);
    const hasCapacity = stream.write(part, () => {
      if (!stream.closed) this.#hold(-part.length);
    });
    if (hasCapacity) return undefined;
    return new Promise((resolve) => {
      const done = (): void => {
        stream.off('drain', done).off('close', done);
        resolve();
      };
      stream.on('drain', done).on('close', done);
    });
  }

  end(): void {
    if (this.#isOver) return;
    this.#stream.end();
    this.#onResponseComplete();
  }

  get #isOver(): boolean {
    return this.#stream.closed || this.#stream.destroyed;
  }

  /** Discards any unread request body, which would keep the stream open. */
  #onResponseComplete(): void {
    this.#isResponseComplete = true;
    this.#stream.resume();
  }

  #hold(bytes: number): void {
    if (bytes < 0) this.movedBytes -= bytes;
    this.#permit.resize(this.#permit.bytes + bytes);
  }
}
