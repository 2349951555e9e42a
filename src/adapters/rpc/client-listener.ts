/**
 * A listener that serves HTTP/2 (which carries gRPC) and HTTP/1.1 on one socket (etcd-behaviour §5.1). It detects the
 * protocol from the first bytes of each connection.
 */

import fs from 'node:fs';
import net from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { remoteOf } from '#core/base/ip-address.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { tuneSocket } from '#server/socket-options.ts';
import { removeStaleSocket } from '#server/stale-socket.ts';
import type { ConnectionSink, ListenerTls } from './connection.ts';
import { type ListenAddress, openListeningSockets } from './listening-sockets.ts';

/** Start of the HTTP/2 connection preface. No HTTP/1.1 method begins like this. */
const HTTP2_PREFACE = Buffer.from('PRI ');
/** First byte of a TLS connection: the record type of a handshake. */
const TLS_HANDSHAKE = 0x16;
const FIRST_BYTES_TIMEOUT_MS = 300_000;
/** The file descriptors that connections may use. The rest are for the WAL and the database. */
const DESCRIPTORS_MAX = Math.max(64, openFilesMax() - 512);
/** The connections that a listener accepts per event-loop iteration. Each listening socket takes a descriptor. */
const LISTENING_SOCKETS = Math.min(32, Math.ceil(DESCRIPTORS_MAX / 128));
/** Each listener may have this many connections regardless of the limit, so clients cannot lock out health probes. */
const OWN_CONNECTIONS_MIN = 64;
/** The memory of a connection that writes small chunks. Over TLS, Node also keeps a buffer for each direction. */
const CONNECTION_BYTES = 24 * 1024;
const TLS_BUFFER_BYTES = 36 * 1024;
/** The open connections of all listeners, which share the process's file descriptors. */
const open = new Set<Socket>();

export interface ClientListenerOptions {
  readonly address: ListenAddress;
  /** Receives HTTP/2 connections. If undefined, they are closed. */
  readonly http2: ConnectionSink | undefined;
  /** Receives all other connections. If undefined, they are closed. */
  readonly http1: ConnectionSink | undefined;
  /** If set, the listener uses TLS. */
  readonly tls?: ListenerTls | undefined;
  /** With `tls`, also accept plaintext connections. */
  readonly alsoPlaintext?: boolean;
  readonly logger: Logger;
  /** Default: refusals are only logged. */
  readonly refusals?: Refusals | undefined;
  /** The memory that the connections of all listeners share. Default: only file descriptors limit them. */
  readonly pool?: MemoryPool | undefined;
  /** SO_REUSEPORT. */
  readonly reusePort?: boolean;
}

export class ClientListener {
  readonly #options: ClientListenerOptions;
  /** Does not listen itself. It receives the connections of all listening sockets. */
  readonly #server: net.Server;
  #listening: readonly net.Server[] = [];
  /** Connections whose protocol is not known yet. */
  readonly #undecided = new Set<Socket>();
  /** Number of connections in `open` that this listener accepted. */
  #openHere = 0;
  readonly #refusals: Refusals;
  #isClosed = false;

  private constructor(options: ClientListenerOptions) {
    this.#options = options;
    this.#refusals = options.refusals ?? new Refusals(options.logger);
    const { tls, alsoPlaintext = false } = options;
    const secure = tls === undefined ? undefined : this.#tlsServer(tls);
    this.#server = secure === undefined || alsoPlaintext ? this.#plainServer(secure) : secure;
  }

  /** Rejects with the system error (such as EADDRINUSE) if the address cannot be bound. */
  static async open(options: ClientListenerOptions): Promise<ClientListener> {
    const listener = new ClientListener(options);
    await listener.#listen();
    return listener;
  }

  /** The TCP port, or 0 for a unix socket. */
  get port(): number {
    const address = this.#listening[0]?.address() ?? null;
    return address === null || typeof address === 'string' ? 0 : (address satisfies AddressInfo).port;
  }

  /** Stops accepting. Connections already passed to a sink stay open; the sink closes them. */
  close(): void {
    this.#isClosed = true;
    for (const server of this.#listening) server.close();
    for (const socket of this.#undecided) socket.destroy();
  }

  /** `secure` receives the connections that begin with a TLS handshake. */
  #plainServer(secure: net.Server | undefined): net.Server {
    return net.createServer((socket) => this.#onConnection(socket, secure));
  }

  #tlsServer(tls: ListenerTls): net.Server {
    const { http1, http2 } = this.#options;
    return tls.createServer({
      chooseProtocol: (offered) => chooseProtocol(offered, http1 !== undefined, http2 !== undefined),
      onRejected: () => this.#refusals.add('handshake'),
      onSecure: (socket) => {
        // A handshake may complete after the listener has closed.
        if (this.#isClosed) socket.destroy();
        else this.#onConnection(socket, undefined);
      },
    });
  }

  async #listen(): Promise<void> {
    const { address, reusePort = false, logger } = this.#options;
    if ('path' in address) await removeStaleSocket(address.path);
    const onConnection = (socket: Socket): void => {
      tuneSocket(socket);
      this.#count(socket);
      this.#server.emit('connection', socket);
    };
    this.#listening = await openListeningSockets({ address, count: LISTENING_SOCKETS, reusePort, onConnection });
    for (const server of this.#listening)
      server.on('error', (error) => logger.warn('client listener failed', { error: error.message }));
  }

  /** Tracks a new connection. At the limit, closes the oldest connection of unknown protocol, or else the new one. */
  #count(socket: Socket): void {
    const { pool, tls } = this.#options;
    const permit = pool?.standing.charge(CONNECTION_BYTES);
    const buffers = tls === undefined ? undefined : pool?.tlsBuffers;
    buffers?.resize(buffers.bytes + TLS_BUFFER_BYTES);
    open.add(socket);
    this.#openHere++;
    socket.once('close', () => {
      permit?.release();
      buffers?.resize(buffers.bytes - TLS_BUFFER_BYTES);
      open.delete(socket);
      this.#openHere--;
    });
    const fitting = pool?.admitsConnection === false ? open.size - 1 : Infinity;
    const max = Math.min(DESCRIPTORS_MAX, fitting);
    if (open.size <= max || this.#openHere <= OWN_CONNECTIONS_MIN) return;
    pool?.evictor.noteRefusal(this);
    const [oldest = socket] = this.#undecided;
    this.#refusals.record('connections', { remote: remoteOf(oldest), max });
    oldest.destroy();
  }

  #onConnection(socket: Socket, secure: net.Server | undefined): void {
    if (socket.destroyed) return;
    const timer = setTimeout(() => {
      this.#refusals.record('handshake', { remote: remoteOf(socket), reason: 'the client sent nothing' });
      socket.destroy();
    }, FIRST_BYTES_TIMEOUT_MS).unref();
    const onGone = (): void => {
      socket.destroy();
      forget();
    };
    let head: Buffer = Buffer.alloc(0);
    const onReadable = (): void => {
      const bytes = socket.read() as Buffer | null;
      if (bytes === null) return;
      head = head.length === 0 ? bytes : Buffer.concat([head, bytes]);
      if (secure !== undefined && head[0] === TLS_HANDSHAKE) {
        forget();
        socket.unshift(head);
        secure.emit('connection', socket);
        return;
      }
      const compared = Math.min(head.length, HTTP2_PREFACE.length);
      const isHttp2 = head.compare(HTTP2_PREFACE, 0, compared, 0, compared) === 0;
      if (isHttp2 && compared < HTTP2_PREFACE.length) return;
      forget();
      socket.unshift(head);
      this.#handOn(socket, isHttp2);
    };
    const forget = (): void => {
      clearTimeout(timer);
      this.#undecided.delete(socket);
      socket.off('readable', onReadable).off('error', onGone).off('end', onGone).off('close', onGone);
    };
    this.#undecided.add(socket);
    socket.on('readable', onReadable).on('error', onGone).on('end', onGone).on('close', onGone);
  }

  #handOn(socket: Socket, isHttp2: boolean): void {
    const sink = isHttp2 ? this.#options.http2 : this.#options.http1;
    if (sink === undefined) socket.destroy();
    else sink.accept(socket);
  }
}

/** Chooses the ALPN protocol for a client that offers several. HTTP/2 comes first, as in etcd. */
function chooseProtocol(offered: readonly string[], hasHttp1: boolean, hasHttp2: boolean): string | undefined {
  if (hasHttp2 && offered.includes('h2')) return 'h2';
  return hasHttp1 && offered.includes('http/1.1') ? 'http/1.1' : undefined;
}

/** How many files this process may have open. */
function openFilesMax(): number {
  try {
    const line = /^Max open files\s+(\d+)/m.exec(fs.readFileSync('/proc/self/limits', 'latin1'));
    return line === null ? Infinity : Number(line[1]);
  } catch {
    return Infinity;
  }
}
