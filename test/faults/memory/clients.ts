/** Clients that are cheap enough to run by the thousand: they discard what they read, and report only each call's status. */
import http from 'node:http';
import http2, { type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SecureContext } from 'node:tls';

export const OK = 'OK';
export const DISCONNECTED = 'disconnected';
export const RETRY_MS = 500;
/** As after the first round trips of etcd's Go client. */
const WINDOW_BYTES = 4 * 1024 ** 2;
/** A slow client reads four times as fast as docs/limits.md requires. */
const SLOW_BYTES_PER_MS = 256;

export interface Target {
  readonly url: string;
  readonly secureContext: SecureContext | undefined;
}

export class GrpcConnection {
  readonly #session: ClientHttp2Session;
  readonly #isSlow: boolean;

  constructor({ url, secureContext }: Target, isSlow = false) {
    this.#isSlow = isSlow;
    const settings = isSlow ? {} : { initialWindowSize: WINDOW_BYTES };
    const tls = secureContext && { secureContext, servername: '' };
    this.#session = http2.connect(url, { ...tls, settings, maxSessionMemory: 4000, peerMaxConcurrentStreams: 1e5 });
    this.#session.on('error', () => {});
    this.#session.on('connect', () => {
      if (!isSlow && !this.#session.destroyed) this.#session.setLocalWindowSize(WINDOW_BYTES);
    });
  }

  /** Resolves to OK, the error's text, or DISCONNECTED. `framed` is a result of frame(). */
  call(path: string, framed: Uint8Array, isEnd = true): Promise<string> {
    if (this.#session.destroyed || this.#session.closed) return Promise.resolve(DISCONNECTED);
    const stream = this.#session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    let status = DISCONNECTED;
    const onHeaders = (headers: http2.IncomingHttpHeaders): void => {
      const code = headers['grpc-status'];
      if (code !== undefined) status = code === '0' ? OK : decodeURIComponent(String(headers['grpc-message']));
    };
    stream.on('response', onHeaders).on('trailers', onHeaders);
    stream.on('error', () => {});
    if (this.#isSlow) void readSlowly(stream);
    else stream.resume();
    if (isEnd) stream.end(framed);
    else stream.write(framed);
    return new Promise((resolve) => stream.on('close', () => resolve(status)));
  }

  close(): void {
    this.#session.destroy();
  }
}

async function readSlowly(stream: ClientHttp2Stream): Promise<void> {
  try {
    for await (const chunk of stream) await sleep((chunk as Buffer).length / SLOW_BYTES_PER_MS);
  } catch {
    // call() reports how the stream has ended.
  }
}

export function frame(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** One HTTP/1.1 connection to the JSON gateway. */
export class GatewayConnection {
  readonly #url: string;
  readonly #agent: http.Agent;

  constructor({ url, secureContext }: Target) {
    this.#url = url;
    const options = { keepAlive: true, maxSockets: 1 };
    this.#agent = secureContext ? new https.Agent({ ...options, secureContext }) : new http.Agent(options);
  }

  /** As GrpcConnection.call(). */
  call(path: string, body: Uint8Array): Promise<string> {
    const { request } = this.#url.startsWith('https') ? https : http;
    return new Promise((resolve) => {
      const call = request(`${this.#url}${path}`, { method: 'POST', agent: this.#agent }, (response) => {
        let text = '';
        response.on('data', (chunk: Buffer) => (text += response.statusCode === 200 ? '' : chunk.toString()));
        response.on('error', () => resolve(DISCONNECTED));
        response.on('end', () =>
          resolve(response.statusCode === 200 ? OK : (/"message":"(.*)"/.exec(text)?.[1] ?? text)),
        );
      });
      call.on('error', () => resolve(DISCONNECTED)).end(body);
    });
  }
}
