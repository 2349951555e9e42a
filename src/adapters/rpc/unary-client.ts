/**
 * A client for small, infrequent unary calls to other servers. It keeps one connection per server until it is idle.
 * A running member uses it instead of grpc-js, which blocks the event loop while it loads (docs/internals/adr/0008-own-code.md).
 */
import { asError } from '#core/base/thrown.ts';
import http2, { type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import type { LookupFunction } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { receivedError, type Code } from '#core/base/etcd-error.ts';
import { splitZone } from '#core/base/ip-address.ts';
import type { Clock } from '#core/ports/clock.ts';
import { ADDRESS_ATTEMPT_MS, tuneSocket } from '#server/socket-options.ts';

export interface UnaryClientOptions {
  readonly clock: Clock;
  readonly lookup?: LookupFunction | undefined;
  /** Returns the client certificate and trusted CAs for each new https connection. Default: the system's CAs. */
  readonly tls?: { dialOptions(host: string): ConnectionOptions; verifyServer(socket: Duplex): void } | undefined;
}

export interface UnaryRequest {
  /** `/pkg.Service/Method`. */
  readonly path: string;
  readonly request: Uint8Array;
  readonly metadata?: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
}

const IDLE_MS = 15_000;
const HEAD_BYTES = 5;
const RESPONSE_BYTES_MAX = 1024 * 1024;

interface PooledSession {
  readonly session: ClientHttp2Session;
  calls: number;
  /** Cancels the idle timer. */
  cancelIdle: () => void;
}

export class UnaryClient {
  readonly #options: UnaryClientOptions;
  readonly #sessions = new Map<string, PooledSession>();

  constructor(options: UnaryClientOptions) {
    this.#options = options;
  }

  /**
   * `url` is http or https. Rejects with an EtcdError for an error status, or with an Error if no valid response
   * arrives.
   */
  call(url: string, call: UnaryRequest): Promise<Uint8Array> {
    return this.#withSession(url, (session) => this.#exchange(session, call));
  }

  /** A plain GET on the same connection. Resolves to the body, whatever the HTTP status. */
  get(url: string, path: string, timeoutMs: number): Promise<string> {
    return this.#withSession(url, async (session) => {
      const stream = session.request({ ':path': path }, { signal: AbortSignal.timeout(timeoutMs) });
      let body = '';
      for await (const chunk of stream.setEncoding('utf8')) {
        body += chunk as string;
        if (body.length > RESPONSE_BYTES_MAX) throw new Error(`response exceeds ${RESPONSE_BYTES_MAX} bytes`);
      }
      return body;
    });
  }

  async #withSession<T>(url: string, use: (session: ClientHttp2Session) => Promise<T>): Promise<T> {
    const pooled = this.#session(url);
    pooled.calls++;
    pooled.cancelIdle();
    try {
      return await use(pooled.session);
    } finally {
      pooled.calls--;
      if (pooled.calls === 0) pooled.cancelIdle = this.#options.clock.after(IDLE_MS, () => pooled.session.close());
    }
  }

  close(): void {
    for (const { session, cancelIdle } of this.#sessions.values()) {
      cancelIdle();
      session.destroy();
    }
    this.#sessions.clear();
  }

  #session(url: string): PooledSession {
    const { url: plainUrl, ...zoned } = splitZone(url);
    const { origin, hostname } = new URL(plainUrl);
    const key = `${origin} ${zoned.host ?? ''}`;
    const known = this.#sessions.get(key);
    if (known !== undefined && !known.session.closed && !known.session.destroyed) return known;
    const { tls, lookup } = this.#options;
    const isSecure = origin.startsWith('https:');
    const secure = isSecure ? { ...tls?.dialOptions(hostname.replaceAll(/[[\]]/g, '')), ALPNProtocols: ['h2'] } : {};
    const dialing = { autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS, ...(lookup && { lookup }) };
    const session = http2.connect(origin, { ...secure, ...zoned, ...dialing }, (_, socket) => tuneSocket(socket));
    if (isSecure) tls?.verifyServer(session.socket);
    session.unref();
    const pooled: PooledSession = { session, calls: 0, cancelIdle: () => {} };
    // Each call has its own error listener.
    session.on('error', () => {});
    session.on('close', () => {
      pooled.cancelIdle();
      if (this.#sessions.get(key) === pooled) this.#sessions.delete(key);
    });
    this.#sessions.set(key, pooled);
    return pooled;
  }

  #exchange(session: ClientHttp2Session, { path, request, metadata, timeoutMs }: UnaryRequest): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const stream = session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
        'grpc-timeout': `${Math.ceil(timeoutMs)}m`,
        ...metadata,
      });
      const fail = (error: Error): void => {
        session.off('error', fail);
        cancel();
        stream.close(http2.constants.NGHTTP2_CANCEL);
        reject(error);
      };
      const cancel = this.#options.clock.after(timeoutMs, () => {
        fail(new Error(`no answer after ${timeoutMs} ms`));
        // A connection that timed out may be dead, so the next call opens a new one.
        session.destroy();
      });
      session.on('error', fail);
      stream.on('error', fail);
      readResponse(stream).then(
        (message) => {
          session.off('error', fail);
          cancel();
          resolve(message);
        },
        (error: unknown) => fail(asError(error)),
      );
      stream.end(framed(request));
    });
  }
}

function framed(message: Uint8Array): Buffer {
  const frame = Buffer.alloc(HEAD_BYTES + message.length);
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, HEAD_BYTES);
  return frame;
}

/** Reads the message of a unary response. Rejects on an error status, or if the response is truncated or too large. */
function readResponse(stream: ClientHttp2Stream): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let length = 0;
    let trailers: Readonly<Record<string, unknown>> = {};
    stream.on('response', (headers) => (trailers = { ...trailers, ...headers }));
    stream.on('trailers', (headers) => (trailers = { ...trailers, ...headers }));
    stream.on('data', (chunk: Buffer) => {
      length += chunk.length;
      if (length > RESPONSE_BYTES_MAX) reject(new Error(`response exceeds ${RESPONSE_BYTES_MAX} bytes`));
      else chunks.push(chunk);
    });
    stream.on('close', () => {
      const { 'grpc-status': status, 'grpc-message': message, ':status': httpStatus } = trailers;
      if (typeof status !== 'string') {
        reject(
          new Error(
            typeof httpStatus === 'number' ? `the server responded with HTTP status ${httpStatus}` : 'no answer',
          ),
        );
      } else if (status !== '0') {
        reject(receivedError(Number(status) as Code, typeof message === 'string' ? unescaped(message) : ''));
      } else {
        const body = Buffer.concat(chunks);
        if (length < HEAD_BYTES || body.readUInt32BE(1) !== length - HEAD_BYTES)
          reject(new Error('response is truncated'));
        else resolve(body.subarray(HEAD_BYTES));
      }
    });
  });
}

function unescaped(message: string): string {
  try {
    return decodeURIComponent(message);
  } catch {
    return message;
  }
}
