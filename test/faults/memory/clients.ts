/** Clients that are cheap enough to run by the thousand: they discard what they read, and report only each call's status. */
import http from 'node:http';
import http2, { type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import https from 'node:https';
import net from 'node:net';
import { Duplex } from 'node:stream';
import tls, { type SecureContext } from 'node:tls';

export const OK = 'OK';
export const DISCONNECTED = 'disconnected';
export const TIMED_OUT = "the client's deadline passed";
export const RETRY_MS = 500;
/** As kube-apiserver's request timeout. */
export const DEADLINE_MS = 60_000;
/** As after the first round trips of etcd's Go client. */
const WINDOW_BYTES = 4 * 1024 ** 2;
const INITIAL_WINDOW_BYTES = 65_535;
const FRAME_BYTES = 16_384;
const PREFIX_BYTES = 5;

const PACES = {
  fast: { windowBytes: WINDOW_BYTES, bytesPerMs: Infinity },
  /** 20 Mbit/s. */
  distant: { windowBytes: WINDOW_BYTES, bytesPerMs: 2500 },
  /** Four times as fast as docs/limits.md requires. */
  slow: { windowBytes: INITIAL_WINDOW_BYTES, bytesPerMs: 256 },
  /** The program reads no response, but its gRPC library still reads the socket. */
  stalled: { windowBytes: INITIAL_WINDOW_BYTES, bytesPerMs: 0 },
  /** A stopped process. What the member sends stays in the member's socket buffer. */
  frozen: { windowBytes: WINDOW_BYTES, bytesPerMs: 0 },
} as const;

export type Pace = keyof typeof PACES;

export interface Target {
  readonly url: string;
  readonly secureContext: SecureContext | undefined;
}

export interface CallOptions {
  /** Leaves the request open, as a watch does. */
  readonly isOpen?: boolean;
  /** Default: DEADLINE_MS, and none for an open request. */
  readonly deadlineMs?: number;
  /** Alternates with the connection's other requests, as in etcd's Go client. Node sends one after the other. */
  readonly isInterleaved?: boolean;
  /** Returns a status to end the call with. */
  readonly onMessage?: (message: Buffer) => string | undefined;
}

export class GrpcConnection {
  readonly #session: ClientHttp2Session;
  readonly #unread: Duplex | undefined;
  #bytesPerMs: number;

  constructor(target: Target, pace: Pace = 'fast') {
    const { url, secureContext } = target;
    const { windowBytes, bytesPerMs } = PACES[pace];
    const unread = pace === 'frozen' ? unreadSocket(target) : undefined;
    this.#bytesPerMs = bytesPerMs;
    this.#unread = unread;
    this.#session = http2.connect(url, {
      ...(secureContext && { secureContext, servername: '' }),
      ...(unread && { createConnection: () => unread }),
      settings: { initialWindowSize: windowBytes },
      maxSessionMemory: 4000,
      peerMaxConcurrentStreams: 1e5,
    });
    this.#session.on('error', () => {});
    this.#session.on('connect', () => {
      if (!this.#session.destroyed) this.#session.setLocalWindowSize(windowBytes);
    });
  }

  /** Resolves to OK, the error's text, TIMED_OUT or DISCONNECTED. `framed` is a result of frame(). */
  call(path: string, framed: Uint8Array, options: CallOptions = {}): Promise<string> {
    const { isOpen = false, deadlineMs = isOpen ? Infinity : DEADLINE_MS, onMessage } = options;
    if (this.#session.destroyed || this.#session.closed) return Promise.resolve(DISCONNECTED);
    const stream = this.#session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    const { promise, resolve } = Promise.withResolvers<string>();
    const cancel = (result: string): void => {
      resolve(result);
      stream.close(http2.constants.NGHTTP2_CANCEL);
    };
    let status = DISCONNECTED;
    const onHeaders = (headers: http2.IncomingHttpHeaders): void => {
      const code = headers['grpc-status'];
      if (code !== undefined) status = code === '0' ? OK : decodeURIComponent(String(headers['grpc-message']));
    };
    stream.on('response', onHeaders).on('trailers', onHeaders);
    stream.on('error', () => {}).on('close', () => resolve(status));
    if (this.#bytesPerMs > 0) this.#read(stream);
    if (onMessage !== undefined) {
      readMessages(stream, (message) => {
        const result = onMessage(message);
        if (result !== undefined) cancel(result);
      });
    }
    if (isOpen) stream.write(framed);
    else if (options.isInterleaved === true) void sendInFrames(stream, framed);
    else stream.end(framed);
    const timer = deadlineMs === Infinity ? undefined : setTimeout(cancel, deadlineMs, TIMED_OUT).unref();
    return promise.finally(() => clearTimeout(timer));
  }

  /** Resolves once the connection has ended. */
  closed(): Promise<void> {
    return new Promise((resolve) => this.#session.once('close', resolve));
  }

  /** A slow client reads the rest at full speed, so that the round need not wait for it. */
  hurry(): void {
    if (this.#bytesPerMs > 0) this.#bytesPerMs = Infinity;
  }

  close(): void {
    this.#session.destroy();
    this.#unread?.destroy();
  }

  #read(stream: ClientHttp2Stream): void {
    let dueMs: number | undefined;
    stream.on('data', ({ length }: Buffer) => {
      if (this.#bytesPerMs === Infinity) return;
      // The client makes up for late timers, so that a busy machine does not lower its rate.
      const nowMs = performance.now();
      dueMs = Math.max(dueMs ?? nowMs, nowMs - 1000) + length / this.#bytesPerMs;
      if (dueMs <= nowMs) return;
      stream.pause();
      setTimeout(() => stream.resume(), dueMs - nowMs);
    });
  }
}

async function sendInFrames(stream: ClientHttp2Stream, framed: Uint8Array): Promise<void> {
  for (let at = 0; at < framed.length && stream.writable; at += FRAME_BYTES)
    await new Promise((resolve) => stream.write(framed.subarray(at, at + FRAME_BYTES), resolve));
  stream.end();
}

function unreadSocket({ url, secureContext }: Target): Duplex {
  const address = { host: new URL(url).hostname, port: Number(new URL(url).port) };
  const socket = secureContext
    ? tls.connect({ ...address, secureContext, ALPNProtocols: ['h2'] })
    : net.connect(address);
  socket.on('error', () => {});
  const unread = new Duplex({ read: () => {}, write: (chunk: Buffer, _, done) => void socket.write(chunk, done) });
  return unread.on('close', () => socket.destroy());
}

function readMessages(stream: ClientHttp2Stream, onMessage: (message: Buffer) => void): void {
  let chunks: Buffer[] = [];
  let bytes = 0;
  let neededBytes = PREFIX_BYTES;
  stream.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < neededBytes) return;
    let rest = Buffer.concat(chunks);
    for (;;) {
      neededBytes = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : rest.readUInt32BE(1));
      if (rest.length < neededBytes) break;
      onMessage(rest.subarray(PREFIX_BYTES, neededBytes));
      rest = rest.subarray(neededBytes);
    }
    [chunks, bytes] = [[rest], rest.length];
  });
}

export function frame(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** A gateway call whose body nothing reads, so that it stays in the socket buffers. */
export function sendAndFreeze(
  { url, secureContext }: Target,
  path: string,
  body: string,
): { responded: Promise<string>; close: () => void } {
  const { promise: responded, resolve } = Promise.withResolvers<string>();
  const agent = secureContext ? new https.Agent({ secureContext }) : new http.Agent();
  const call = (secureContext ? https : http).request(`${url}${path}`, { method: 'POST', agent }, ({ statusCode }) =>
    resolve(statusCode === 200 ? OK : `HTTP status ${statusCode}`),
  );
  call.on('error', () => resolve(DISCONNECTED)).end(body);
  setTimeout(resolve, DEADLINE_MS, TIMED_OUT).unref();
  return { responded, close: () => agent.destroy() };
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
      const signal = AbortSignal.timeout(DEADLINE_MS);
      const onError = (): void => resolve(signal.aborted ? TIMED_OUT : DISCONNECTED);
      const call = request(`${this.#url}${path}`, { method: 'POST', agent: this.#agent, signal }, (response) => {
        let text = '';
        response.on('data', (chunk: Buffer) => (text += response.statusCode === 200 ? '' : chunk.toString()));
        response.on('error', onError);
        response.on('end', () =>
          resolve(response.statusCode === 200 ? OK : (/"message":"(.*)"/.exec(text)?.[1] ?? text)),
        );
      });
      call.on('error', onError).end(body);
    });
  }
}
