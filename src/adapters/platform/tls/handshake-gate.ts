/**
 * Paces TLS handshakes so that they do not starve other work. A handshake costs the main thread about 1 ms, which is
 * spent when the ClientHello arrives. The gate therefore waits for the ClientHello first, which costs nothing. It then
 * starts a few handshakes per event-loop iteration, round-robin by client address.
 */
import type { Socket } from 'node:net';

/** Limit on handshakes in progress. They need little further CPU time, but each takes memory. */
const RUNNING_MAX = 1024;
/** Limits on connections whose ClientHello has arrived, and on those that have not sent it yet. */
const QUEUED_MAX = 8192;
const SILENT_MAX = 8192;
/** Limit on what a client may send before its handshake starts. A ClientHello takes about 2 kB. */
const EARLY_BYTES_MAX = 32 * 1024;
/** After this time, a handshake whose end was never reported no longer counts as running. */
const RUN_MS = 20_000;
/** Time budget for starting handshakes in each event-loop iteration. */
const SLICE_MS = 2;
/**
 * A listener accepts few connections per iteration. While connections arrive, handshakes skip up to this many iterations, so
 * that a burst waits here, where addresses are served round-robin, and not in the kernel's FIFO backlog.
 */
const SKIPPED_ITERATIONS_MAX = 16;

const RECORD_HEAD_BYTES = 5;
const RECORD_HANDSHAKE = 0x16;
const RECORD_BYTES_MAX = 16 * 1024;

export interface HandshakeGateOptions {
  /** Timeout for the ClientHello. */
  readonly waitMs: number;
  /** Starts the handshake. The bytes read so far have been pushed back into the socket. */
  readonly begin: (socket: Socket) => void;
  /** The connection was closed before its handshake began. */
  readonly onDropped: (socket: Socket, reason: string) => void;
}

export class HandshakeGate {
  readonly #options: HandshakeGateOptions;
  /** Connections that have not sent their ClientHello yet, oldest first, each with its cleanup function. */
  readonly #silent = new Map<Socket, () => void>();
  /** By address, in the order of service. No list is empty. */
  readonly #queued = new Map<string, Socket[]>();
  #queuedCount = 0;
  /** For each queued connection: stops reading, and pushes the bytes read so far back into the socket. */
  readonly #handBack = new WeakMap<Socket, () => void>();
  readonly #running = new Map<Socket, NodeJS.Timeout>();
  #isPumping = false;
  #hasAccepted = false;
  #skippedIterations = 0;

  constructor(options: HandshakeGateOptions) {
    this.#options = options;
  }

  /** Connections in the gate, at any stage. */
  get size(): number {
    return this.#silent.size + this.#queuedCount + this.#running.size;
  }

  accept(socket: Socket): void {
    this.#hasAccepted = true;
    if (this.#silent.size >= SILENT_MAX) this.#dropOldestSilent();
    let head: Buffer = Buffer.alloc(0);
    const timer = setTimeout(() => this.#drop(socket, 'TLS handshake timeout'), this.#options.waitMs).unref();
    // Reading continues while the connection is queued, because the socket would otherwise buffer without a check.
    const onReadable = (): void => {
      const bytes = socket.read() as Buffer | null;
      if (bytes !== null) head = head.length === 0 ? bytes : Buffer.concat([head, bytes]);
      if (head.length > EARLY_BYTES_MAX) this.#drop(socket, 'too much data before the handshake');
      else if (isComplete(head) && this.#silent.has(socket)) proceed();
    };
    const forget = (): void => {
      clearTimeout(timer);
      this.#silent.delete(socket);
      socket.off('end', proceed).off('error', onError);
    };
    // Also runs on EOF, so that the handshake fails with the real reason.
    const proceed = (): void => {
      forget();
      if (socket.destroyed) return;
      this.#handBack.set(socket, () => {
        socket.off('readable', onReadable);
        if (head.length > 0 && !socket.readableEnded) socket.unshift(head);
      });
      this.#enqueue(socket);
    };
    const onError = (error: Error): void => {
      forget();
      socket.destroy();
      this.#options.onDropped(socket, error.message);
    };
    this.#silent.set(socket, forget);
    socket.on('readable', onReadable).on('end', proceed).on('error', onError);
  }

  /** Call when the connection's handshake has succeeded or failed. */
  over(socket: Socket): void {
    const timer = this.#running.get(socket);
    if (timer === undefined) return;
    clearTimeout(timer);
    this.#running.delete(socket);
    this.#pumpLater();
  }

  #enqueue(socket: Socket): void {
    if (this.#queuedCount >= QUEUED_MAX) this.#dropFromBusiestAddress();
    const address = socket.remoteAddress ?? '';
    const list = this.#queued.get(address) ?? [];
    list.push(socket);
    this.#queued.set(address, list);
    this.#queuedCount++;
    // An error while queued destroys the socket, which #beginNext then skips.
    socket.on('error', ignore);
    this.#pumpLater();
  }

  #pumpLater(): void {
    if (this.#isPumping || this.#queuedCount === 0) return;
    this.#isPumping = true;
    setImmediate(() => {
      this.#isPumping = false;
      const skips = this.#hasAccepted && this.#skippedIterations < SKIPPED_ITERATIONS_MAX;
      this.#hasAccepted = false;
      this.#skippedIterations = skips ? this.#skippedIterations + 1 : 0;
      if (skips) return this.#pumpLater();
      const startMs = performance.now();
      while (this.#running.size < RUNNING_MAX && this.#queuedCount > 0) {
        this.#beginNext();
        if (performance.now() - startMs > SLICE_MS) break;
      }
      if (this.#running.size < RUNNING_MAX) this.#pumpLater();
    });
  }

  #beginNext(): void {
    const [entry] = this.#queued;
    if (entry === undefined) return;
    const [address, list] = entry;
    const socket = list.shift();
    this.#queued.delete(address);
    // Move this address behind the others.
    if (list.length > 0) this.#queued.set(address, list);
    if (socket === undefined) return;
    this.#queuedCount--;
    if (socket.destroyed) return;
    this.#handBack.get(socket)?.();
    this.#handBack.delete(socket);
    socket.off('error', ignore);
    this.#running.set(socket, setTimeout(() => this.over(socket), RUN_MS).unref());
    socket.once('close', () => this.over(socket));
    this.#options.begin(socket);
  }

  #drop(socket: Socket, reason: string): void {
    this.#silent.get(socket)?.();
    socket.on('error', ignore);
    socket.destroy();
    this.#options.onDropped(socket, reason);
  }

  #dropOldestSilent(): void {
    const [oldest] = this.#silent.keys();
    if (oldest !== undefined) this.#drop(oldest, 'too many connections that say nothing');
  }

  /** Drops the oldest queued connection of the address that has the most. */
  #dropFromBusiestAddress(): void {
    let most: readonly [string, Socket[]] | undefined;
    for (const entry of this.#queued) if (most === undefined || entry[1].length > most[1].length) most = entry;
    const oldest = most?.[1].shift();
    if (most === undefined || oldest === undefined) return;
    this.#queuedCount--;
    if (most[1].length === 0) this.#queued.delete(most[0]);
    oldest.destroy();
    this.#options.onDropped(oldest, 'too many handshakes');
  }
}

/** Whether `head` holds the complete first record, or cannot be a handshake record at all. */
function isComplete(head: Buffer): boolean {
  if (head.length === 0) return false;
  if (head[0] !== RECORD_HANDSHAKE) return true;
  if (head.length < RECORD_HEAD_BYTES) return false;
  const length = head.readUInt16BE(3);
  return length > RECORD_BYTES_MAX || head.length >= RECORD_HEAD_BYTES + length;
}

function ignore(): void {}
