/** A plain HTTP exchange as an HTTP/2 stream, such as a health check, a metrics scrape or a JSON gateway call. */

import type { OwedVisitor } from '#server/callers/evictor.ts';
import type { Permit } from '#server/callers/lane.ts';
import type { HttpExchange } from '#server/callers/http-exchange.ts';
import { RequestBody } from '../request-body.ts';
import { DRAIN_MARK_BYTES } from '../transport.ts';
import { type ConnectionStream, type StreamOwner, STREAM_WINDOW_BYTES } from './connection-stream.ts';
import { Outbound } from './outbound.ts';
import { ErrorCode, FRAME_BYTES_MAX, Flag, FrameType } from './protocol.ts';
import type { RequestHeaders } from './request-headers.ts';
import type { QueuedSender } from './send-scheduler.ts';

/** Estimated memory of an exchange, including its handler's state. */
const EXCHANGE_BYTES = 8192;
const CONTINUE = 100;

export class HttpStream implements ConnectionStream, QueuedSender, HttpExchange {
  readonly id: number;
  readonly method: string;
  readonly target: string;
  isScheduled = false;
  readonly #owner: StreamOwner;
  readonly #headers: RequestHeaders;
  readonly #gone = new AbortController();
  readonly #body: RequestBody;
  #sendWindow: number;
  /** The remaining receive window, and the bytes consumed beyond what was granted. Negative after expectBody(). */
  #receiveWindow = STREAM_WINDOW_BYTES;
  #unacknowledged = 0;
  readonly #outbound: Outbound;
  /** The entire response is queued in #outbound or already written. */
  #isResponseComplete = false;
  #isRemoteClosed = false;
  #isOver = false;
  #onDrained: (() => void) | undefined;
  /** The stream's own memory; 0 if #standing covers it. */
  #baseBytes: number;
  #standing: Permit | undefined;
  /** Memory use last reported to the connection. */
  #reportedBytes: number;

  constructor(owner: StreamOwner, id: number, headers: RequestHeaders, sendWindow: number) {
    this.#owner = owner;
    this.#headers = headers;
    this.#outbound = new Outbound(owner.pool);
    this.id = id;
    this.method = headers.get(':method') ?? '';
    this.target = headers.path ?? '';
    this.#sendWindow = sendWindow;
    this.#body = new RequestBody({
      bodyWanted: () => this.#sendContinue(),
      bodyTaken: (bytes) => this.#onTaken(bytes),
    });
    this.#baseBytes = EXCHANGE_BYTES + headers.bytes;
    this.#reportedBytes = this.#baseBytes;
    owner.memoryChanged(this.#baseBytes);
  }

  get isRemoteClosed(): boolean {
    return this.#isRemoteClosed;
  }

  get hasResponded(): boolean {
    return this.#isResponseComplete;
  }

  get isWaitingForMemory(): boolean {
    return this.#body.heldBytes > 0 && this.#standing === undefined;
  }

  visitOwed(visit: OwedVisitor): void {
    // An unread body waits for the server.
    const isSending = !this.#isRemoteClosed && this.#body.heldBytes === 0;
    if (isSending || this.#outbound.bytes > 0) visit(this.#owner.pool.calls, this.#reportedBytes);
  }

  // ---- Frames from the client ----

  data(buf: Buffer, start: number, end: number, frameBytes: number, isEnd: boolean): boolean {
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) return false;
    this.#owner.movedBytes += frameBytes;
    this.#unacknowledged += frameBytes - (end - start);
    if (!this.#isOver && end > start) this.#body.push(buf.subarray(start, end));
    if (isEnd) this.endOfRequest();
    this.#account();
    return true;
  }

  endOfRequest(): void {
    this.#isRemoteClosed = true;
    this.#owner.uploadEnded(this.id);
    this.#body.end();
  }

  reset(): void {
    if (this.#isOver) return;
    this.#finish();
    this.#gone.abort();
  }

  growSendWindow(bytes: number, max: number): boolean {
    if (this.#sendWindow + bytes > max) return false;
    this.#sendWindow += bytes;
    this.#sendLater();
    return true;
  }

  // ---- HttpExchange ----

  get connectionId(): symbol | undefined {
    return this.#owner.peer.connection;
  }

  get remote(): string {
    return this.#owner.peer.address;
  }

  get isTls(): boolean {
    return this.#owner.peer.isTls;
  }

  get body(): AsyncIterable<Uint8Array> {
    return this.#body;
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  header(name: string): string | undefined {
    return name === 'host' ? (this.#headers.get(':authority') ?? this.#headers.get(name)) : this.#headers.get(name);
  }

  expectBody(bytes: number): void {
    if (!this.#isOver && !this.#isRemoteClosed) this.#owner.uploadGranted(this.id);
    this.#grant(bytes);
  }

  abort(): void {
    if (this.#isOver) return;
    this.#owner.writer.rstStream(this.id, ErrorCode.EnhanceYourCalm);
    this.#owner.queued();
    this.reset();
  }

  respond(status: number, headers: Readonly<Record<string, string>>, isEnd: boolean): void {
    if (this.#isOver || this.#isResponseComplete) return;
    this.#writeHead(status, headers, isEnd);
    if (isEnd) this.#onLastFrame();
    else if (headers['content-length'] === undefined) this.#moveToStanding();
  }

  /** A streamed response may stay idle for any time, so its stream must not count among the calls. */
  #moveToStanding(): void {
    this.#standing ??= this.#owner.pool.tryAddStream(this.#baseBytes);
    if (this.#standing === undefined) return;
    this.#baseBytes = 0;
    this.#account();
  }

  write(part: Uint8Array): Promise<void> | undefined {
    if (this.#isOver || this.#isResponseComplete || part.length === 0) return undefined;
    this.#outbound.pushBytes(part);
    this.#account();
    this.#sendLater();
    if (this.#outbound.bytes <= DRAIN_MARK_BYTES) return undefined;
    return new Promise((resolve) => (this.#onDrained = resolve));
  }

  end(): void {
    if (this.#isOver || this.#isResponseComplete) return;
    this.#isResponseComplete = true;
    if (this.#outbound.bytes > 0) return;
    this.#owner.writer.frame(FrameType.Data, Flag.EndStream, this.id, 0);
    this.#onLastFrame();
  }

  // ---- QueuedSender ----

  get backlogBytes(): number {
    return this.#outbound.bytes;
  }

  canSend(): boolean {
    return this.#sendWindow > 0 && this.#outbound.bytes > 0 && !this.#isOver;
  }

  writeSome(windowBytes: number): number {
    if (!this.canSend()) return 0;
    const { writer } = this.#owner;
    const bytes = Math.min(this.#outbound.bytes, windowBytes, this.#sendWindow, FRAME_BYTES_MAX);
    const isLast = this.#isResponseComplete && bytes === this.#outbound.bytes;
    writer.beginData(this.id, isLast ? Flag.EndStream : 0, bytes);
    this.#outbound.take(bytes, writer);
    this.#sendWindow -= bytes;
    this.#owner.movedBytes += bytes;
    this.#account();
    if (isLast) this.#onLastFrame();
    return bytes;
  }

  afterSending(): void {
    if (this.#outbound.bytes <= DRAIN_MARK_BYTES) this.#drained();
  }

  #sendLater(): void {
    if (!this.canSend()) return;
    this.#owner.scheduler.add(this);
    this.#owner.queued();
  }

  #drained(): void {
    const onDrained = this.#onDrained;
    this.#onDrained = undefined;
    onDrained?.();
  }

  #sendContinue(): void {
    if (this.#isOver || this.#headers.get('expect')?.toLowerCase() !== '100-continue') return;
    this.#writeHead(CONTINUE, {}, false);
  }

  /** Writes the response headers, with CONTINUATION frames if they exceed one frame. */
  #writeHead(status: number, headers: Readonly<Record<string, string>>, isEnd: boolean): void {
    const { encoder, writer } = this.#owner;
    const block = encoder.others(httpFields(status, headers));
    const endOfStream = isEnd ? Flag.EndStream : 0;
    for (let at = 0; at === 0 || at < block.length; at += FRAME_BYTES_MAX) {
      const part = block.subarray(at, at + FRAME_BYTES_MAX);
      const type = at === 0 ? FrameType.Headers : FrameType.Continuation;
      const endOfHeaders = at + FRAME_BYTES_MAX >= block.length ? Flag.EndHeaders : 0;
      const to = writer.frame(type, endOfHeaders | (at === 0 ? endOfStream : 0), this.id, part.length);
      writer.target.set(part, to);
    }
    this.#owner.written();
  }

  /** Closes the stream after the response, and asks a client that is still sending to stop. */
  #onLastFrame(): void {
    this.#isResponseComplete = true;
    if (!this.#isRemoteClosed) this.#owner.writer.rstStream(this.id, ErrorCode.NoError);
    this.#owner.written();
    this.#finish();
  }

  /** Sends WINDOW_UPDATE once the reader has consumed half the window. */
  #onTaken(bytes: number): void {
    this.#unacknowledged += bytes;
    this.#account();
    if (this.#unacknowledged >= STREAM_WINDOW_BYTES / 2) this.#grant(this.#unacknowledged);
  }

  #grant(bytes: number): void {
    if (this.#isOver || this.#isRemoteClosed) return;
    this.#owner.writer.windowUpdate(this.id, bytes);
    this.#receiveWindow += bytes;
    this.#unacknowledged -= bytes;
    this.#owner.queued();
  }

  #account(): void {
    if (this.#isOver) return;
    const held = this.#baseBytes + this.#body.heldBytes + this.#outbound.bytes;
    this.#owner.memoryChanged(held - this.#reportedBytes);
    this.#reportedBytes = held;
  }

  #finish(): void {
    this.#isOver = true;
    this.#outbound.clear();
    this.#body.break();
    this.#owner.memoryChanged(-this.#reportedBytes);
    this.#standing?.release();
    this.#owner.over(this);
    this.#drained();
  }
}

// Encodes the headers of a plain HTTP response as HPACK literals without indexing (RFC 7541, 6.2.2).

/** Index of `:status` in the static table. */
const STATUS_NAME = 8;
const LENGTH_PREFIX_BYTES_MAX = 5;

function httpFields(status: number, headers: Readonly<Record<string, string>>): Buffer {
  const strings = [String(status), ...Object.entries(headers).flat()];
  const bytesMax = strings.reduce((sum, text) => sum + 1 + LENGTH_PREFIX_BYTES_MAX + text.length, 0);
  const out = Buffer.allocUnsafe(bytesMax);
  out[0] = STATUS_NAME;
  let at = 1;
  for (const [i, text] of strings.entries()) {
    if (i % 2 === 1) out[at++] = 0;
    at = putString(out, at, text);
  }
  return out.subarray(0, at);
}

/** Writes a length-prefixed string without Huffman coding, one byte per char. */
function putString(out: Buffer, at: number, text: string): number {
  const { length } = text;
  let to = at;
  if (length < 0x7f) {
    out[to++] = length;
  } else {
    out[to++] = 0x7f;
    let rest = length - 0x7f;
    for (; rest >= 0x80; rest >>>= 7) out[to++] = (rest & 0x7f) | 0x80;
    out[to++] = rest;
  }
  return to + out.write(text, to, 'latin1');
}
