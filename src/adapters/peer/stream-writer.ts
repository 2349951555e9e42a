/**
 * One stream that this member writes and a peer reads, over the connection that the peer dialed last (etcd-behaviour
 * §9.2). Messages queue while the connection is busy, and are then written in batches.
 */
import type { ServerResponse } from 'node:http';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Counter } from '#core/ports/metrics.ts';
import { FrameBuffer, sharedBytes } from './codec/frame-buffer.ts';
import { MessageEncoder } from './codec/message-codec.ts';
import { MsgAppEncoder } from './codec/msgapp-codec.ts';
import type { StreamEncoder } from './codec/stream-codec.ts';
import { hexId } from './headers.ts';
import type { PeerContext } from './peer-context.ts';
import { SendQueue } from './send-queue.ts';
import type { StreamKind } from './stream-reader.ts';

/** Size of one write. A larger message is written on its own. */
const BATCH_BYTES = 256 << 10;
/** Limit on the bytes written but not yet accepted by the kernel. Above it, messages wait in the queue. */
const UNWRITTEN_BYTES_MAX = 1 << 20;

/** One connection, from the peer's dial to its end. */
interface Connection {
  readonly response: ServerResponse;
  readonly encoder: StreamEncoder;
  unwrittenBytes: number;
  /** When the pending writes last made progress; undefined if none is pending. */
  stalledSince: number | undefined;
  cancelHeartbeat: () => void;
}

export class StreamWriter {
  readonly #context: PeerContext;
  readonly #peer: bigint;
  readonly #kind: StreamKind;
  readonly #queue: SendQueue;
  #connection: Connection | undefined;
  #sentBytes: Counter | undefined;

  constructor(context: PeerContext, peer: bigint, kind: StreamKind) {
    this.#context = context;
    this.#peer = peer;
    this.#kind = kind;
    this.#queue = new SendQueue(context.limits.streamMessagesMax, context.limits.streamBytesMax);
  }

  /** Whether the stream is connected, so that push() may be called. */
  get isUp(): boolean {
    return this.#connection !== undefined;
  }

  get queued(): number {
    return this.#queue.size;
  }

  /** Switches to the connection that the peer has just dialed, and closes the previous one. */
  attach(response: ServerResponse): void {
    this.#detach('the peer dialed again');
    const encoder = this.#kind === 'msgapp' ? new MsgAppEncoder() : new MessageEncoder();
    const connection = { response, encoder, unwrittenBytes: 0, stalledSince: undefined, cancelHeartbeat: () => {} };
    this.#connection = connection;
    response.on('close', () => {
      if (this.#connection === connection) this.#detach('the connection ended');
    });
    response.on('error', () => response.destroy());
    response.flushHeaders();
    this.#armHeartbeat(connection);
    this.#context.logger.info('stream to peer established', { 'peer-id': hexId(this.#peer), stream: this.#kind });
  }

  /** Queues a message for flush(). Returns false if the queue is full. */
  push(message: Message): boolean {
    return this.#queue.push(message);
  }

  /** Writes queued messages up to the backpressure limit. */
  flush(): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    while (this.#queue.size > 0 && connection.unwrittenBytes < UNWRITTEN_BYTES_MAX) {
      const { messages, bytes } = this.#queue.take(BATCH_BYTES);
      const out = new FrameBuffer(bytes - sharedBytes(messages));
      for (const message of messages) connection.encoder.encode(message, out);
      this.#write(connection, out.segments());
    }
  }

  /** Closes the connection once the queue has drained, or after `lingerMs`. */
  stop(): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    // This is the last flush, so the bytes already in flight do not count against the limit.
    connection.unwrittenBytes = 0;
    this.flush();
    this.#connection = undefined;
    this.#queue.clear();
    connection.cancelHeartbeat();
    const { response } = connection;
    const cancel = this.#context.clock.after(this.#context.timing.lingerMs, () => response.destroy());
    response.once('close', cancel);
    response.once('finish', () => response.socket?.end());
    response.end();
  }

  #write(connection: Connection, segments: readonly Uint8Array[]): void {
    const bytes = segments.reduce((sum, { length }) => sum + length, 0);
    connection.unwrittenBytes += bytes;
    connection.stalledSince ??= this.#context.clock.monotonicMs();
    writeBodyPart(connection.response, segments, (error) => {
      if (error !== undefined && error !== null) return;
      this.#sentBytes ??= this.#context.metrics.peerSentBytes.with(hexId(this.#peer));
      this.#sentBytes.inc(bytes);
      connection.unwrittenBytes -= bytes;
      connection.stalledSince = connection.unwrittenBytes > 0 ? this.#context.clock.monotonicMs() : undefined;
      if (this.#connection === connection) this.flush();
    });
  }

  #armHeartbeat(connection: Connection): void {
    const { clock, timing } = this.#context;
    connection.cancelHeartbeat = clock.after(timing.heartbeatMs, () => {
      const { stalledSince } = connection;
      if (stalledSince === undefined) {
        const out = new FrameBuffer(0);
        connection.encoder.encodeHeartbeat(out);
        this.#write(connection, out.segments());
      } else if (clock.monotonicMs() - stalledSince >= timing.writeMs) {
        this.#detach(`a write did not leave for ${timing.writeMs} ms`);
        return;
      }
      this.#armHeartbeat(connection);
    });
  }

  /** Closes the connection and drops the queue, so that a later connection does not get stale messages. */
  #detach(reason: string): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    const { logger, metrics, handler } = this.#context;
    this.#connection = undefined;
    connection.cancelHeartbeat();
    connection.response.destroy();
    const lost = this.#queue.size;
    this.#queue.clear();
    logger.warn('stream to peer lost', { 'peer-id': hexId(this.#peer), stream: this.#kind, reason, lost });
    if (lost > 0 || connection.unwrittenBytes > 0)
      metrics.peerSentFailures.with(hexId(this.#peer)).inc(Math.max(lost, 1));
    // The last messages that were written may be lost too.
    handler.reportUnreachable(this.#peer);
  }
}

/** Which stream a message belongs to while both are up. */
export function streamOf(message: Message): StreamKind {
  return message.type === MessageType.MsgApp ? 'msgapp' : 'message';
}

/** Up to this size, one copy is cheaper than several writes. */
const FRAMED_BYTES_MAX = 4000;
const CR = 0x0d;
const LF = 0x0a;
const LINE_END = Buffer.of(CR, LF);

/**
 * Writes the next part of a response whose headers are sent, at once and as one chunk. Node would split each segment
 * into four socket writes and defer them to the next tick, so a follower would wait for its entries while the leader
 * applies earlier ones.
 */
export function writeBodyPart(
  response: ServerResponse,
  segments: readonly Uint8Array[],
  done: (error?: Error | null) => void,
): void {
  const { socket } = response;
  const length = segments.reduce((sum, segment) => sum + segment.length, 0);
  // A corked response buffers earlier parts, which this one must not overtake.
  const isDirect = response.chunkedEncoding && !response.writableCorked && socket?.writable === true && length > 0;
  if (!isDirect) response.write(Buffer.concat(segments), done);
  else if (segments.length === 1 && length <= FRAMED_BYTES_MAX) socket.write(chunkOf(segments[0] as Uint8Array), done);
  else {
    socket.cork();
    socket.write(Buffer.from(`${length.toString(16)}\r\n`, 'latin1'));
    for (const segment of segments) socket.write(segment);
    socket.write(LINE_END, done);
    socket.uncork();
  }
}

/** A chunk of HTTP/1.1: a line with the length in hex, then a line with the bytes. */
function chunkOf(bytes: Uint8Array): Buffer {
  const digits = bytes.length.toString(16);
  const chunk = Buffer.allocUnsafe(digits.length + bytes.length + 4);
  let at = 0;
  for (; at < digits.length; at++) chunk[at] = digits.charCodeAt(at);
  chunk[at++] = CR;
  chunk[at++] = LF;
  chunk.set(bytes, at);
  chunk[chunk.length - 2] = CR;
  chunk[chunk.length - 1] = LF;
  return chunk;
}
