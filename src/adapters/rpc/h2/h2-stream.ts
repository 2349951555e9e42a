/** One gRPC call as an HTTP/2 stream: its state, its send and receive windows, and its frames. */

import { Code, etcdError, type EtcdError } from '#core/base/etcd-error.ts';
import type { OwedVisitor } from '#server/callers/evictor.ts';
import type { Lane, Permit } from '#server/callers/lane.ts';
import { REQUEST_COPIES } from '#server/callers/memory-pool.ts';
import { parseGrpcTimeout } from '../grpc-timeout.ts';
import { DRAIN_MARK_BYTES } from '../transport.ts';
import { BufferList } from '../transport.ts';
import type { CallReceiver, Peer, RpcMetadata, TransportCall, UnaryResponse } from '../transport.ts';
import { STREAM_WINDOW_BYTES } from './connection-stream.ts';
import type { ConnectionStream, StreamOwner } from './connection-stream.ts';
import { MESSAGE_PREFIX_BYTES } from './frame-writer.ts';
import { Inbound } from './inbound.ts';
import { requestCopy } from './message-assembler.ts';
import { Outbound } from './outbound.ts';
import { ErrorCode, FRAME_BYTES_MAX, Flag } from './protocol.ts';
import type { RequestHeaders } from './request-headers.ts';
import type { QueuedSender } from './send-scheduler.ts';
import { Upload } from './upload.ts';

/** Estimated memory of an open stream and its call. */
const STREAM_BYTES = 2048;
/** Requests up to this size are covered by STREAM_BYTES and not accounted separately. */
const SMALL_REQUEST_BYTES = 1024;
/** A shorter unary request stays a view of its receive buffer. */
const COPIED_BYTES_MIN = 4096;

/** What a queued segment takes of V8's heap. The lane `events` may exceed the heap, so `calls` counts this. */
const EVENT_SEGMENT_BYTES = 64;

interface PendingStatus {
  readonly code: number;
  readonly message: string;
}

export class H2Stream implements ConnectionStream, TransportCall, QueuedSender {
  readonly id: number;
  readonly metadata: RpcMetadata;
  readonly timeoutMs: number | undefined;
  isScheduled = false;
  /** The total length of the messages that were queued, also of one whose chunks have only begun. */
  responseBytes = 0;
  /** The stream's send window in bytes. */
  sendWindow: number;
  /** Undefined before the call is open and once it is over. */
  #receiver: CallReceiver | undefined;
  readonly #owner: StreamOwner;
  readonly #headers: RequestHeaders;
  /** Created on demand. The common case needs none: one complete message per DATA frame, delivered immediately. */
  #inbound: Inbound | undefined;
  #receiveWindow = STREAM_WINDOW_BYTES;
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
  /** Whether the response is sent by sendChunk(). */
  #isChunked = false;
  /** What the stream holds in the lane `calls`, as last reported to the connection. */
  #reportedBytes: number;
  /** The stream's own memory; 0 if #standing covers it. */
  #baseBytes: number;
  #standing: Permit | undefined;
  /** Set for a bidirectional call: its queued messages that #outbound does not count. */
  #events: Permit | undefined;
  /** Set from the start of a large message until the server is done with it. */
  #upload: Upload | undefined;

  constructor(owner: StreamOwner, id: number, headers: RequestHeaders, sendWindow: number) {
    this.#owner = owner;
    this.id = id;
    this.metadata = headers;
    this.timeoutMs = headers.grpcTimeout === undefined ? undefined : parseGrpcTimeout(headers.grpcTimeout);
    this.sendWindow = sendWindow;
    this.#headers = headers;
    this.#baseBytes = STREAM_BYTES + headers.bytes;
    this.#reportedBytes = this.#baseBytes;
    owner.memoryChanged(this.#baseBytes);
  }

  /** Attaches the receiver, unless the call already ended while it was being opened. */
  start(receiver: CallReceiver): void {
    if (this.#isOver) return;
    this.#receiver = receiver;
    const { pool } = this.#owner;
    if (receiver.isBidirectional === true) this.#events = pool.events.charge();
    if (receiver.isStreaming === true) this.#standing = pool.tryAddStream(this.#baseBytes);
    if (this.#standing === undefined) return void this.#admit();
    this.#baseBytes = 0;
    this.#account();
  }

  get isRemoteClosed(): boolean {
    return this.#isRemoteClosed;
  }

  get hasResponded(): boolean {
    return this.#areHeadersSent;
  }

  get isWaitingForMemory(): boolean {
    return this.#upload?.isWaiting === true;
  }

  visitOwed(visit: OwedVisitor): void {
    const { calls, requests, events } = this.#owner.pool;
    const isSending = !this.#isRemoteClosed && !this.isWaitingForMemory;
    if (isSending) visit(requests, this.#upload?.bytes ?? 0);
    if (isSending || this.backlogBytes > 0) visit(calls, this.#reportedBytes);
    visit(events, this.#events?.bytes ?? 0);
    this.#outbound?.visitOwed(visit);
  }

  refuseUpload(): boolean {
    if (this.#upload === undefined || this.#isRemoteClosed || this.#isEnding) return false;
    this.#refuse();
    return true;
  }

  // ---- Frames from the client ----

  data(buf: Buffer, start: number, end: number, frameBytes: number, isEnd: boolean): boolean {
    const isFirst = !this.#hasData;
    this.#hasData = true;
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) return false;
    // Set before delivery, because a unary call may send its response synchronously.
    if (isEnd) this.#isRemoteClosed = true;
    // A client may open thousands of streams before it sends the first request.
    if (isFirst && frameBytes > SMALL_REQUEST_BYTES && !this.#admit()) return true;
    this.#owner.movedBytes += frameBytes;
    if (this.#inbound === undefined && isOneMessage(buf, start, end)) {
      const message = buf.subarray(start + MESSAGE_PREFIX_BYTES, end);
      // A view would pin the receive buffer while a streaming call retains it, or while a large write is pending.
      this.#receiver?.message(isEnd && message.length < COPIED_BYTES_MIN ? message : requestCopy(message));
    } else {
      this.#input().data(buf, start, end);
      if (this.#upload !== undefined && this.#input().missingBytes === 0) this.#onUploaded(this.#upload);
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
    this.#owner.movedBytes += bytes;
    this.#owner.written();
  }

  sendSegments(message: BufferList): void {
    this.#enqueueSegments(message, message.length);
  }

  sendChunk(chunk: BufferList, messageBytes: number): void {
    const isFirst = !this.#isChunked;
    this.#isChunked = true;
    this.#enqueueSegments(chunk, isFirst ? messageBytes : undefined);
  }

  sendStatus(code: number, message: string): void {
    if (this.#isEnding || this.#isOver) return;
    this.#isEnding = true;
    const isTruncated = this.#isChunked && code !== 0;
    if (this.backlogBytes > 0 && !isTruncated) this.#pendingStatus = { code, message };
    else this.#writeStatus(code, message);
  }

  sendUnary(message: UnaryResponse): void {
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
    this.#owner.movedBytes += bytes;
    this.#account();
    if (outbound.bytes === 0 && this.#pendingStatus !== undefined) {
      this.#writeStatus(this.#pendingStatus.code, this.#pendingStatus.message);
    }
    return bytes;
  }

  afterSending(): void {
    if (this.backlogBytes > (this.#isAboveMark ? DRAIN_MARK_BYTES : 0)) return;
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

  /** Returns false if it has refused the call for lack of memory. */
  #admit(): boolean {
    if (this.#isOver || this.#owner.admitsCall(this.id, this.#headers.path, this.#reportedBytes)) return true;
    this.#refuse();
    return false;
  }

  #refuse(): void {
    this.#inbound?.discard();
    this.#fail(etcdError('TooManyRequests'));
  }

  #input(): Inbound {
    this.#inbound ??= new Inbound(
      {
        receiver: () => this.#receiver,
        fail: (error) => this.#fail(error),
        changed: () => this.#account(),
        reserve: (bytes) => this.#beginUpload(bytes),
        inflated: () => {
          if (this.#events === undefined) this.#admit();
        },
      },
      this.#headers.grpcEncoding,
      this.#owner.maxReceiveBytes,
    );
    return this.#inbound;
  }

  #beginUpload(bytes: number): void {
    if (this.#isOver) return;
    this.#endUpload();
    const onGranted = (): void => {
      this.#owner.uploadGranted(this.id);
      this.#openWindow();
      this.#account();
    };
    this.#upload = new Upload(this.#owner.pool.requests, this.peer.connection, bytes, onGranted, () => this.#refuse());
    if (!this.#upload.isWaiting) this.#owner.uploadGranted(this.id);
  }

  /** A call that may stay open for any time counts its complete message among the calls, so that no write waits for it. */
  #onUploaded({ isWaiting }: Upload): void {
    this.#owner.uploadEnded(this.id);
    if (isWaiting || this.#receiver?.isStreaming === true || this.#receiver?.awaitsClients === true) this.#endUpload();
  }

  #endUpload(): void {
    if (this.#upload === undefined) return;
    this.#owner.uploadEnded(this.id);
    this.#upload.close();
    this.#upload = undefined;
  }

  #mayWriteAtOnce(bytes: number): boolean {
    return (
      bytes <= this.sendWindow && bytes <= FRAME_BYTES_MAX && this.backlogBytes === 0 && this.#owner.mayWrite(bytes)
    );
  }

  #enqueue(head: Uint8Array, tail: Uint8Array | undefined): void {
    this.#outbound ??= new Outbound(this.#owner.pool);
    const bytes = head.length + (tail?.length ?? 0);
    this.responseBytes += bytes;
    this.#outbound.push(head, tail, this.#laneOf(bytes));
    this.#queued(this.#outbound);
  }

  /** `messageBytes` is undefined for segments that continue a message. */
  #enqueueSegments(segments: BufferList, messageBytes: number | undefined): void {
    if (this.#isEnding || this.#isOver) return;
    this.#outbound ??= new Outbound(this.#owner.pool);
    this.responseBytes += messageBytes ?? 0;
    if (messageBytes !== undefined) this.#outbound.pushPrefix(messageBytes);
    this.#outbound.pushSegments(segments, this.#laneOf(segments.length));
    this.#queued(this.#outbound);
  }

  #laneOf(responseBytes: number): Lane {
    return this.#events?.lane ?? this.#owner.pool.laneOfResponse(responseBytes, this.#isChunked);
  }

  #queued(outbound: Outbound): void {
    // An unread response must not keep other requests waiting.
    if (this.#isRemoteClosed) this.#endUpload();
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

  /** Lets the client send the rest of its message, unless that waits for memory or the call has paused reading. */
  #openWindow(): void {
    if (this.#isRemoteClosed || this.#inbound?.isPaused || this.#upload?.isWaiting) return;
    const missingBytes = this.#inbound?.missingBytes ?? 0;
    // A stream of messages gets its update early, so that it need not wait a round trip.
    if (this.#receiveWindow >= Math.max(missingBytes, this.#events === undefined ? 1 : STREAM_WINDOW_BYTES / 2)) return;
    const windowBytes = missingBytes + STREAM_WINDOW_BYTES;
    this.#owner.writer.windowUpdate(this.id, windowBytes - this.#receiveWindow);
    this.#receiveWindow = windowBytes;
    this.#owner.queued();
  }

  /** Reports any change in memory use to the connection. */
  #account(): void {
    if (this.#isOver) return;
    // A small message counts in full from its first frame, which is when it can still be refused.
    const inboundBytes = (this.#upload === undefined ? REQUEST_COPIES : 1) * (this.#inbound?.heldBytes ?? 0);
    const requestBytes = inboundBytes + REQUEST_COPIES * (this.#receiver?.heldBytes ?? 0);
    const responseBytes = this.#outbound?.uncountedBytes ?? 0;
    this.#events?.resize(responseBytes);
    const unreservedBytes = Math.max(0, requestBytes - (this.#upload?.bytes ?? 0));
    const objectBytes = EVENT_SEGMENT_BYTES * (this.#outbound?.segments ?? 0);
    const held = this.#baseBytes + unreservedBytes + (this.#events === undefined ? responseBytes : objectBytes);
    if (held === this.#reportedBytes) return;
    this.#owner.memoryChanged(held - this.#reportedBytes);
    this.#reportedBytes = held;
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#isEnding = true;
    this.#inbound?.close();
    this.#outbound?.clear();
    this.#endUpload();
    this.#standing?.release();
    this.#events?.release();
    this.#owner.memoryChanged(-this.#reportedBytes);
    this.#reportedBytes = 0;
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
