/** One gRPC call as an HTTP/2 stream: its state, its send and receive windows, and its frames. */

import { Code, etcdError, type EtcdError } from '#core/base/etcd-error.ts';
import { SMALL_RESPONSE_BYTES } from '#server/callers/memory-budget.ts';
import { parseGrpcTimeout } from '../grpc-timeout.ts';
import { DRAIN_MARK_BYTES } from '../transport.ts';
import { BufferList } from '../transport.ts';
import type { CallReceiver, Peer, RpcMetadata, TransportCall, UnaryResponse } from '../transport.ts';
import { RELIEVING, STREAM_WINDOW_BYTES } from './connection-stream.ts';
import type { ConnectionStream, StreamOwner } from './connection-stream.ts';
import { MESSAGE_PREFIX_BYTES } from './frame-writer.ts';
import { Inbound } from './inbound.ts';
import { Outbound } from './outbound.ts';
import { ErrorCode, FRAME_BYTES_MAX, Flag } from './protocol.ts';
import type { RequestHeaders } from './request-headers.ts';
import type { QueuedSender } from './send-scheduler.ts';
import type { Uploader } from './uploads.ts';

/** Estimated memory of an open stream and its call. */
const STREAM_BYTES = 2048;
/** Requests up to this size are covered by STREAM_BYTES and not accounted separately. */
const SMALL_REQUEST_BYTES = 1024;

interface PendingStatus {
  readonly code: number;
  readonly message: string;
}

export class H2Stream implements ConnectionStream, TransportCall, QueuedSender, Uploader {
  readonly id: number;
  readonly metadata: RpcMetadata;
  readonly timeoutMs: number | undefined;
  isScheduled = false;
  /** The stream's send window in bytes. */
  sendWindow: number;
  /** Undefined before the call is open and once it is over. */
  #receiver: CallReceiver | undefined;
  readonly #owner: StreamOwner;
  readonly #encoding: string | undefined;
  /** Created on demand. The common case needs none: one complete message per DATA frame, delivered immediately. */
  #inbound: Inbound | undefined;
  /** The remaining receive window, and the bytes received since the last WINDOW_UPDATE. */
  #receiveWindow = STREAM_WINDOW_BYTES;
  #unacknowledged = 0;
  #outbound: Outbound | undefined;
  #hasData = false;
  #areHeadersSent = false;
  #pendingStatus: PendingStatus | undefined;
  /** The status is written, or waits behind queued messages. */
  #isEnding = false;
  #isRemoteClosed = false;
  #isOver = false;
  /** Whether the backlog has exceeded DRAIN_MARK_BYTES since the last drain notification. */
  #isAboveMark = false;
  /** Memory use last reported to the connection. */
  #reportedBytes: number;
  /** The stream's own memory. It counts either against the budget or against the pool. */
  #baseBytes: number;
  #pooledBytes = 0;
  /** The request's size as last reported to the receive window. */
  #pendingBytes = 0;
  /** Memory reserved for the incomplete message. */
  #uploadBytes = 0;
  /** Whether the response comes from a large read. */
  #isAdmitted = false;
  /** admittedBytes as last reported to the budget. */
  #reportedAdmittedBytes = 0;

  constructor(owner: StreamOwner, id: number, headers: RequestHeaders, sendWindow: number) {
    this.#owner = owner;
    this.id = id;
    this.metadata = headers;
    this.timeoutMs = headers.grpcTimeout === undefined ? undefined : parseGrpcTimeout(headers.grpcTimeout);
    this.sendWindow = sendWindow;
    this.#encoding = headers.grpcEncoding;
    this.#baseBytes = STREAM_BYTES + headers.bytes;
    this.#reportedBytes = this.#baseBytes;
    owner.memoryChanged(this.#baseBytes);
  }

  /** Attaches the receiver, unless the call already ended while it was being opened. */
  start(receiver: CallReceiver): void {
    if (this.#isOver) return;
    this.#receiver = receiver;
    // Waiting frees nothing of an idle stream, so it must not fill the budget.
    if (receiver.isStreaming !== true || !this.#owner.budget.pool.tryAddStream(this.#baseBytes)) {
      this.#refuseAtCeiling();
      return;
    }
    this.#pooledBytes = this.#baseBytes;
    this.#baseBytes = 0;
    this.#account();
  }

  get isRemoteClosed(): boolean {
    return this.#isRemoteClosed;
  }

  get hasResponded(): boolean {
    return this.#areHeadersSent;
  }

  get admittedBytes(): number {
    return this.#isAdmitted ? this.backlogBytes : 0;
  }

  get sharedBytes(): number {
    return this.#isAdmitted ? 0 : (this.#outbound?.sharedBytes ?? 0);
  }

  get waitingBytes(): number {
    return this.#isRemoteClosed && !this.#areHeadersSent && this.backlogBytes === 0 ? this.#baseBytes : 0;
  }

  // ---- Uploader ----

  get isOver(): boolean {
    return this.#isOver;
  }

  setUploadBytes(bytes: number): void {
    this.#uploadBytes = bytes;
    this.#account();
  }

  refuseUpload(): void {
    this.#inbound?.discard();
    this.#owner.noteRefusedCall(this.id, this.#reportedBytes);
    this.#owner.refused('pending-requests', 'no memory for the request');
    this.#fail(etcdError('TooManyRequests'));
  }

  // ---- Frames from the client ----

  data(buf: Buffer, start: number, end: number, frameBytes: number, isEnd: boolean): boolean {
    const isFirst = !this.#hasData;
    this.#hasData = true;
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) return false;
    this.#unacknowledged += frameBytes;
    // Set before delivery, because a unary call may send its response synchronously.
    if (isEnd) this.#isRemoteClosed = true;
    // A client may open thousands of streams before it sends the first request.
    if (isFirst && frameBytes > SMALL_REQUEST_BYTES && this.#pooledBytes === 0 && this.#refuseAtCeiling()) return true;
    if (this.#inbound === undefined && isOneMessage(buf, start, end)) {
      const message = buf.subarray(start + MESSAGE_PREFIX_BYTES, end);
      // Copy unless the request ends here: the call may retain the message, and a view would pin the receive buffer.
      this.#receiver?.message(isEnd ? message : new Uint8Array(message));
    } else {
      const inbound = this.#input();
      inbound.data(buf, start, end);
      if (this.#uploadBytes > 0 && !inbound.isWithinMessage) this.#owner.uploads.end(this);
    }
    if (isEnd) this.endOfRequest();
    else if (!this.#isOver) this.#openWindow();
    const isSmallRequest = isEnd && this.#inbound === undefined && frameBytes <= SMALL_REQUEST_BYTES;
    if (!isSmallRequest || this.#reportedBytes > this.#baseBytes) this.#account();
    return true;
  }

  endOfRequest(): void {
    this.#isRemoteClosed = true;
    if (this.#isOver) return;
    if (this.#inbound === undefined) this.#receiver?.halfClosed();
    else this.#inbound.end();
  }

  reset(): void {
    if (this.#isOver) return;
    this.#finish();
    const receiver = this.#receiver;
    this.#receiver = undefined;
    receiver?.reset();
  }

  growSendWindow(bytes: number, max: number): boolean {
    if (this.sendWindow + bytes > max) return false;
    this.sendWindow += bytes;
    if ((this.#outbound?.bytes ?? 0) > 0) {
      this.#owner.scheduler.add(this);
      this.#owner.queued();
    }
    return true;
  }

  // ---- TransportCall ----

  get peer(): Peer {
    return this.#owner.peer;
  }

  get backlogBytes(): number {
    return this.#outbound?.bytes ?? 0;
  }

  sendMessage(head: Uint8Array, tail?: Uint8Array): void {
    if (this.#isEnding || this.#isOver) return;
    const bytes = MESSAGE_PREFIX_BYTES + head.length + (tail?.length ?? 0);
    if (!this.#mayWriteAtOnce(bytes)) {
      this.#enqueue(head, tail);
      return;
    }
    this.#writeHeaders();
    this.#owner.writer.message(this.id, 0, head, tail);
    this.#owner.scheduler.window -= bytes;
    this.sendWindow -= bytes;
    this.#owner.written();
  }

  sendSegments(message: BufferList): void {
    if (this.#isEnding || this.#isOver) return;
    const { shared, sharedAdmitted } = this.#owner.budget;
    this.#outbound ??= new Outbound(this.#isAdmitted ? sharedAdmitted : shared);
    this.#outbound.pushSegments(message);
    this.#queued(this.#outbound);
  }

  sendStatus(code: number, message: string): void {
    if (this.#isEnding || this.#isOver) return;
    this.#isEnding = true;
    if (this.backlogBytes > 0) this.#pendingStatus = { code, message };
    else this.#writeStatus(code, message);
  }

  sendUnary(message: UnaryResponse): void {
    this.#isAdmitted = message instanceof BufferList && message.isOwn && message.length > SMALL_RESPONSE_BYTES;
    if (message instanceof BufferList) this.sendSegments(message);
    else this.sendMessage(message);
    this.sendStatus(0, '');
  }

  pauseReading(): void {
    this.#input().pause();
  }

  resumeReading(): void {
    this.#inbound?.resume();
    this.#account();
    if (!this.#isOver) this.#openWindow();
  }

  // ---- QueuedSender ----

  get isBidirectional(): boolean {
    return !this.#isRemoteClosed;
  }

  canSend(): boolean {
    return this.sendWindow > 0 && this.backlogBytes > 0 && !this.#isOver;
  }

  writeSome(windowBytes: number): number {
    const outbound = this.#outbound;
    if (outbound === undefined || !this.canSend()) return 0;
    this.#writeHeaders();
    const bytes = this.#writeData(outbound, Math.min(windowBytes, this.sendWindow));
    this.sendWindow -= bytes;
    this.#account();
    if (outbound.bytes === 0 && this.#pendingStatus !== undefined) {
      this.#writeStatus(this.#pendingStatus.code, this.#pendingStatus.message);
    }
    return bytes;
  }

  afterSending(): void {
    if (!this.#isAboveMark || this.backlogBytes > DRAIN_MARK_BYTES) return;
    this.#isAboveMark = false;
    this.#receiver?.drained();
  }

  #writeData(outbound: Outbound, windowBytes: number): number {
    const { scheduler, writer } = this.#owner;
    // Writing a block sends many frames at once, which would delay the connection's other streams.
    const blockBytes = scheduler.hasReady ? 0 : outbound.writeBlock(this.id, windowBytes, writer);
    if (blockBytes > 0) return blockBytes;
    const bytes = Math.min(outbound.frameBytes, windowBytes, FRAME_BYTES_MAX);
    writer.beginData(this.id, 0, bytes);
    outbound.take(bytes, writer);
    return bytes;
  }

  /** Returns whether it has refused the call. */
  #refuseAtCeiling(): boolean {
    const { budget, peer, heldBytes, admittedBytes } = this.#owner;
    if (budget.admitsCall(peer.connection, heldBytes - admittedBytes - this.#reportedBytes)) return false;
    if (RELIEVING.test(this.metadata.get(':path') ?? '')) return false;
    this.refuseUpload();
    return true;
  }

  #input(): Inbound {
    this.#inbound ??= new Inbound(
      () => this.#receiver,
      this.#encoding,
      this.#owner.maxReceiveBytes,
      (error) => this.#fail(error),
      () => this.#account(),
      (bytes) => !this.#isOver && this.#owner.uploads.begin(this, bytes),
    );
    return this.#inbound;
  }

  #mayWriteAtOnce(bytes: number): boolean {
    return (
      bytes <= this.sendWindow && bytes <= FRAME_BYTES_MAX && this.backlogBytes === 0 && this.#owner.mayWrite(bytes)
    );
  }

  #enqueue(head: Uint8Array, tail: Uint8Array | undefined): void {
    this.#outbound ??= new Outbound(this.#owner.budget.shared);
    this.#outbound.push(head, tail);
    this.#queued(this.#outbound);
  }

  #queued(outbound: Outbound): void {
    if (outbound.bytes > DRAIN_MARK_BYTES) this.#isAboveMark = true;
    this.#account();
    this.#owner.scheduler.add(this);
    this.#owner.queued();
  }

  #writeHeaders(): void {
    if (this.#areHeadersSent) return;
    this.#areHeadersSent = true;
    const { encoder, writer } = this.#owner;
    const length = encoder.headers();
    writer.headers(this.id, Flag.EndHeaders, encoder.block, length);
  }

  #writeStatus(code: number, message: string): void {
    const { encoder, writer } = this.#owner;
    let length: number;
    if (!this.#areHeadersSent) length = encoder.trailersOnly(code, message);
    else if (code === 0) length = encoder.okTrailers();
    else length = encoder.trailers(code, message);
    writer.headers(this.id, Flag.EndHeaders | Flag.EndStream, encoder.block, length);
    // The response is complete, so ask a client that is still sending to stop.
    if (!this.#isRemoteClosed) writer.rstStream(this.id, ErrorCode.NoError);
    this.#owner.written();
    this.#finish();
    this.#receiver = undefined;
  }

  /** Ends the call because of a transport-level error. */
  #fail(error: EtcdError): void {
    if (error.code === Code.ResourceExhausted) this.#owner.refused('request-size', error.message);
    const receiver = this.#receiver;
    this.sendStatus(error.code, error.message);
    this.#receiver = undefined;
    receiver?.reset(error.code);
  }

  /** Sends WINDOW_UPDATE once half the window is used, unless the call has paused reading. */
  #openWindow(): void {
    if (this.#isRemoteClosed || this.#inbound?.isPaused || this.#unacknowledged < STREAM_WINDOW_BYTES / 2) return;
    this.#owner.writer.windowUpdate(this.id, this.#unacknowledged);
    this.#receiveWindow += this.#unacknowledged;
    this.#unacknowledged = 0;
    this.#owner.queued();
  }

  /** Reports any change in memory use to the connection. */
  #account(): void {
    if (this.#isOver) return;
    const requestBytes = this.#receiver?.heldBytes ?? 0;
    // Until the client ends the stream, the request waits for the client and not for the server.
    this.#setPending(this.#isRemoteClosed ? requestBytes : 0);
    this.#setAdmitted(this.admittedBytes);
    const inboundBytes = this.#inbound?.heldBytes(this.#uploadBytes) ?? 0;
    const held = this.#baseBytes + inboundBytes + this.backlogBytes + requestBytes;
    if (held === this.#reportedBytes) return;
    this.#owner.memoryChanged(held - this.#reportedBytes);
    this.#reportedBytes = held;
  }

  #setPending(bytes: number): void {
    if (bytes === this.#pendingBytes) return;
    this.#owner.receiveWindow.pendingChanged(bytes - this.#pendingBytes);
    this.#pendingBytes = bytes;
  }

  #setAdmitted(bytes: number): void {
    if (bytes === this.#reportedAdmittedBytes) return;
    this.#owner.admittedChanged(bytes - this.#reportedAdmittedBytes);
    this.#reportedAdmittedBytes = bytes;
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#isEnding = true;
    this.#inbound?.close();
    this.#outbound?.clear();
    if (this.#uploadBytes > 0) this.#owner.uploads.end(this);
    this.#owner.uploads.forget(this);
    this.#owner.memoryChanged(-this.#reportedBytes);
    this.#reportedBytes = 0;
    this.#setPending(0);
    this.#setAdmitted(0);
    if (this.#pooledBytes > 0) this.#owner.budget.pool.removeStream(this.#pooledBytes);
    this.#owner.over(this);
  }
}

/** Whether buf[start, end) is exactly one uncompressed message. A frame is always below the message size limit. */
function isOneMessage(buf: Buffer, start: number, end: number): boolean {
  return (
    end - start >= MESSAGE_PREFIX_BYTES &&
    buf[start] === 0 &&
    buf.readUInt32BE(start + 1) === end - start - MESSAGE_PREFIX_BYTES
  );
}
