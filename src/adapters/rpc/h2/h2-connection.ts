/** One client's HTTP/2 connection: frame handling, streams and flow control (RFC 9113). */
// oxlint-disable max-lines -- The handlers of all frame types share the connection's private state.

import type { Socket } from 'node:net';
import { Code } from '#core/base/etcd-error.ts';
import type { Holder, OwedVisitor } from '#server/callers/evictor.ts';
import type { Permit } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { Limit } from '#server/callers/refusals.ts';
import { peerOf } from '../connection.ts';
import { type PingPolicy, pingPolicy, TOO_MANY_PINGS } from '../ping-policy.ts';
import { isPlainHttp } from '../plain-http.ts';
import type { ResolvedTransportOptions } from '../transport-options.ts';
import type { Peer } from '../transport.ts';
import { BlockedUploads } from './blocked-uploads.ts';
import { STREAM_WINDOW_BYTES } from './connection-stream.ts';
import type { ConnectionStream, StreamOwner } from './connection-stream.ts';
import { ConnectionTimers } from './connection-timers.ts';
import type { TimedConnection } from './connection-timers.ts';
import { FloodGuard } from './flood-guard.ts';
import { FrameParser } from './frame-parser.ts';
import type { FrameSink } from './frame-parser.ts';
import { ReadReceipts, RECEIPT_PAYLOAD } from './read-receipts.ts';
import { ReadScheduler } from './read-scheduler.ts';
import { FrameWriter } from './frame-writer.ts';
import { dependencyAt, frameSizeError, paddingOf } from './frame-fields.ts';
import { H2Stream } from './h2-stream.ts';
import { HeaderBlock } from './header-block.ts';
import { HEADER_LIST_BYTES_MAX, HpackDecoder } from './hpack-decoder.ts';
import { HttpStream } from './http-stream.ts';
import { PeerSettings } from './peer-settings.ts';
import { PingAcks } from './ping-acks.ts';
import {
  ConnectionError,
  ErrorCode,
  Flag,
  FrameType,
  Setting,
  WINDOW_DEFAULT,
  WINDOW_MAX,
  protocolError,
} from './protocol.ts';
import { RecentlyClosed } from './recently-closed.ts';
import type { RequestHeaders } from './request-headers.ts';
import type { Refusal } from './request-refusal.ts';
import { ResponseEncoder } from './response-encoder.ts';
import { SendScheduler } from './send-scheduler.ts';
import type { WriteScheduler, ScheduledWriter } from './write-scheduler.ts';
import { SMALL_WRITE_CHUNK_BYTES, SocketCapacity } from './socket-capacity.ts';
import { StreamTable } from './stream-table.ts';

/** The connection's receive window: bytes that the client may send on all streams ahead of the server's reads. */
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024;
/** A stream with at most this backlog is written on flush, without queueing behind large responses. */
const SHORT_BYTES_MAX = 64 * 1024;
/** Socket backlog above which a client that provokes replies without reading them is not read either. */
const SOCKET_BYTES_MAX = 4 * 1024 * 1024;
/** Hard limit on open streams, even if --max-concurrent-streams is higher. Clients are told, and wait. */
const OPEN_STREAMS_MAX = 100_000;
const TOO_LARGE: Refusal = { httpStatus: 431, code: Code.ResourceExhausted, message: 'the headers are too large' };
/** Time for the final GOAWAY to reach the client. */
const LINGER_MS = 500;
/**
 * The server's share of a stall while it delays the input: a window update may be queued behind the client's requests.
 * It is below 1, so that a client cannot keep its memory by sending requests forever.
 */
const INPUT_DELAY_SHARE = 0.96;

export interface ConnectionOwner {
  readonly options: ResolvedTransportOptions;
  readonly writeScheduler: WriteScheduler;
  receivedGoAway(connection: H2Connection, code: number): void;
  closed(connection: H2Connection): void;
}

export class H2Connection implements FrameSink, StreamOwner, TimedConnection, ScheduledWriter, Holder {
  readonly peer: Peer;
  readonly writer: FrameWriter;
  readonly encoder = new ResponseEncoder();
  readonly scheduler = new SendScheduler();
  readonly pool: MemoryPool;
  readonly maxReceiveBytes: number;
  isFlushDue = false;
  movedBytes = 0;
  readonly #owner: ConnectionOwner;
  readonly #socket: Socket;
  readonly #readScheduler: ReadScheduler;
  readonly #decoder = new HpackDecoder();
  readonly #settings = new PeerSettings();
  readonly #guard = new FloodGuard((ms) => this.#owner.options.clock.after(ms, this.#readScheduler.pause()));
  readonly #pings: PingPolicy;
  readonly #pingAcks: PingAcks;
  readonly #streams = new StreamTable<ConnectionStream>();
  readonly #streamsMax: number;
  /** The highest stream id the client has used; streams up to it that are not in the map are closed. */
  #lastStreamId = 0;
  /** Set after HEADERS without END_HEADERS. Only CONTINUATION frames of that stream may follow. */
  #headerBlock: HeaderBlock | undefined;
  #hasSettings = false;
  readonly #capacity: SocketCapacity;
  readonly #receipts: ReadReceipts;
  /** Created for the first large request. */
  #uploads: BlockedUploads | undefined;
  #wasInputDelayed = false;
  /** Set while reading is paused until the socket drains. */
  #resumeReading: (() => void) | undefined;
  /** Whether a call has written or queued a small response since the last flush. */
  #hasResponded = false;
  readonly #recentlyClosed = new RecentlyClosed();
  /** Any number of refused calls may have their requests in flight, so DATA up to this stream is no flood. */
  #lastRefusedId = 0;
  /** GOAWAY is sent: new streams are ignored, and the connection ends with the last open one. */
  #isGoingAway = false;
  /** Nothing more is read or sent. */
  #isClosed = false;
  readonly #timers: ConnectionTimers;
  /** The memory of the connection's calls, without their large requests and responses. */
  readonly #calls: Permit;
  /** DATA received since the connection's last WINDOW_UPDATE. */
  #unacknowledgedBytes = 0;

  constructor(socket: Socket, owner: ConnectionOwner) {
    this.#socket = socket;
    this.#owner = owner;
    const { options } = owner;
    this.peer = peerOf(socket);
    this.writer = new FrameWriter({ zeroCopy: !this.peer.isTls, onEmpty: () => this.#onEmpty() });
    this.pool = options.pool;
    this.#calls = this.pool.calls.charge();
    this.#capacity = new SocketCapacity(options.clock, this.peer.isTls, this.pool);
    this.#receipts = new ReadReceipts(this.pool, options.clock);
    this.maxReceiveBytes = options.opener.maxReceiveBytes;
    this.#pings = pingPolicy(options, this.peer.isTls);
    this.#pingAcks = new PingAcks(options.clock, (payload) => {
      this.writer.raw(FrameType.Ping, Flag.Ack, payload);
      this.queued();
    });
    this.#streamsMax = Math.min(options.maxConcurrentStreams, OPEN_STREAMS_MAX);
    this.#readScheduler = new ReadScheduler({
      socket,
      clock: options.clock,
      parser: new FrameParser(this),
      isClosed: () => this.#isClosed,
      onDelayed: () => (this.#wasInputDelayed = true),
      onError: (error) => this.#fail(error),
    });
    this.#timers = new ConnectionTimers(this, options);
    this.pool.evictor.join(this);
    socket.on('data', (chunk: Buffer) => {
      this.pool.noteGarbage(chunk.length);
      this.#readScheduler.feed(chunk);
    });
    socket.on('drain', () => this.#onDrain());
    socket.on('error', () => this.#close());
    socket.on('end', () => this.#close());
    socket.on('close', () => this.#close());
    this.#sendSettings();
  }

  // ---- ScheduledWriter ----

  get hasChunk(): boolean {
    return !this.#isClosed && this.scheduler.hasReady && this.scheduler.window > 0 && this.#hasCapacity();
  }

  get isStreaming(): boolean {
    return this.scheduler.isStreaming;
  }

  get longResponseBytes(): number {
    return this.scheduler.longResponseBytes;
  }

  flush(): boolean {
    const hasResponded = this.#hasResponded;
    this.#hasResponded = false;
    if (this.#isClosed) return hasResponded;
    this.#growChunk();
    this.#write(this.scheduler.nextBytes <= SHORT_BYTES_MAX ? this.#capacity.writeChunkBytes : 0);
    return hasResponded;
  }

  sendChunk(isQuiet: boolean): void {
    const capacity = this.#capacity;
    this.#growChunk();
    // After GOAWAY, the last write chunk has only LINGER_MS to be sent, so keep it small.
    this.#write(isQuiet && !this.#isGoingAway ? capacity.writeChunkBytesMax : capacity.writeChunkBytes);
  }

  // ---- Towards the transport ----

  /** Sends GOAWAY. The connection closes when its last stream ends. */
  goAway(): void {
    if (this.#isClosed || this.#isGoingAway) return;
    this.#isGoingAway = true;
    this.writer.goaway(this.#lastStreamId, ErrorCode.NoError, 'graceful_stop');
    this.queued();
  }

  destroy(): void {
    this.#socket.destroy();
    this.#close();
  }

  // ---- TimedConnection ----

  lastReceivedMs(): number {
    return this.#readScheduler.nowMs;
  }

  /** Stream IDs only increase, so the highest ID works as a counter. */
  get streamsSoFar(): number {
    return this.#lastStreamId;
  }

  get openStreams(): number {
    return this.#streams.size;
  }

  sendPing(payload: Buffer = Buffer.alloc(8)): void {
    this.writer.raw(FrameType.Ping, 0, payload);
    this.queued();
  }

  // ---- StreamOwner ----

  mayWrite(bytes: number): boolean {
    this.#hasResponded = true;
    if (bytes > this.scheduler.window) return false;
    return this.#hasCapacity() || (this.#growChunk() && this.#hasCapacity());
  }

  written(): void {
    this.#pings.onSend();
    this.queued();
  }

  queued(): void {
    this.#owner.writeScheduler.add(this);
  }

  get remote(): string {
    return this.peer.address;
  }

  get connection(): unknown {
    return this.peer.connection;
  }

  takeDelayShare(): number {
    const inputShare = this.#wasInputDelayed ? INPUT_DELAY_SHARE : 0;
    this.#wasInputDelayed = false;
    return this.hasChunk || this.#uploads?.isSuspected === true ? 1 : inputShare;
  }

  uploadGranted(streamId: number): void {
    this.#uploads ??= new BlockedUploads({
      clock: this.#owner.options.clock,
      hasWaitingUploads: () => this.pool.requests.wantedBytes > 0,
      sendPing: (payload) => this.sendPing(payload),
      unblock: () => {
        this.#lastRefusedId = this.#lastStreamId;
        this.#noteBlockingRequests(this.pool.unblockUploads(this.connection));
      },
    });
    this.#uploads.noteGranted(streamId);
  }

  uploadEnded(streamId: number): void {
    this.#uploads?.noteEnded(streamId);
  }

  visitOwed(visit: OwedVisitor): void {
    // The recorded backlog is stale after a small write over TLS, which no 'drain' follows.
    visit(this.pool.calls, this.#socket.writableLength + (this.#headerBlock?.bytes ?? 0));
    if (this.#streams.size > 0) for (const stream of this.#streams.all()) stream.visitOwed(visit);
  }

  memoryChanged(byBytes: number): void {
    this.#calls.resize(this.#calls.bytes + byBytes);
  }

  admitsCall(streamId: number, target: string | undefined, ownBytes: number): boolean {
    if (this.pool.admitsCall(this.connection, this.#calls.bytes - ownBytes)) return true;
    if (this.#owner.options.isUrgent?.(target ?? '') === true) return true;
    this.#lastRefusedId = Math.max(this.#lastRefusedId, streamId);
    this.refused('pending-requests', 'no memory for the request');
    return false;
  }

  refuseUploads(): boolean {
    if (this.#uploads?.wasSuspected !== true) return false;
    this.#lastRefusedId = this.#lastStreamId;
    const refused = this.#streams.all().filter((stream) => stream.refuseUpload?.() === true).length;
    this.#noteBlockingRequests(refused);
    // A stream keeps its permit while its status waits behind unread responses.
    let owedBytes = 0;
    this.visitOwed((lane, bytes) => (owedBytes += lane === this.pool.requests ? bytes : 0));
    return owedBytes === 0;
  }

  #noteBlockingRequests(refused: number): void {
    for (let i = 0; i < refused; i++) this.refused('pending-requests', 'no memory for a request that blocks others');
  }

  evict(): void {
    if (!this.#isClosed) this.#goAwayNow(ErrorCode.EnhanceYourCalm, 'too much memory held');
  }

  refused(limit: Limit, reason: string): void {
    this.#owner.options.refusals.record(limit, { remote: this.remote, reason });
  }

  over(stream: ConnectionStream): void {
    this.#streams.delete(stream.id);
    this.uploadEnded(stream.id);
    if (stream.hasResponded) this.#guard.onResponded();
    if (!stream.isRemoteClosed) this.#recentlyClosed.note(stream.id);
    if (this.#isGoingAway && this.#streams.size === 0) this.queued();
  }

  // ---- FrameSink ----

  frame(type: number, flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (this.#headerBlock !== undefined && type !== FrameType.Continuation)
      throw protocolError('a frame within a header block');
    if (!this.#hasSettings && type !== FrameType.Settings) throw protocolError('the first frame is not SETTINGS');
    switch (type) {
      case FrameType.Data:
        return this.#onDataFrame(flags, streamId, buf, start, end);
      case FrameType.Headers:
        return this.#onHeaders(flags, streamId, buf, start, end);
      case FrameType.Continuation:
        return this.#onContinuation(flags, streamId, buf, start, end);
      case FrameType.WindowUpdate:
        return this.#onWindowUpdate(streamId, buf, start, end);
      case FrameType.RstStream:
        return this.#onRstStream(streamId, start, end);
      case FrameType.Settings:
        return this.#onSettings(flags, streamId, buf, start, end);
      case FrameType.Ping:
        return this.#onPing(flags, streamId, buf, start, end);
      case FrameType.Priority:
        return this.#onPriority(streamId, buf, start, end);
      case FrameType.Goaway:
        if (streamId !== 0) throw protocolError('GOAWAY on a stream');
        if (end - start < 8) throw frameSizeError('GOAWAY', end - start);
        return this.#owner.receivedGoAway(this, buf.readUInt32BE(start + 4));
      case FrameType.PushPromise:
        throw protocolError('PUSH_PROMISE from a client');
      default:
        this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    }
  }

  #onDataFrame(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('DATA on stream 0');
    const frameBytes = end - start;
    const isEnd = (flags & Flag.EndStream) !== 0;
    if (frameBytes === 0 && !isEnd) this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    this.#acknowledge(frameBytes);

    let from = start;
    let to = end;
    if ((flags & Flag.Padded) !== 0) {
      from++;
      to = end - paddingOf(buf, start, end);
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRemoteClosed) {
      this.#onStrayFrame(streamId);
    } else if (stream.data(buf, from, to, frameBytes, isEnd)) {
      this.#uploads?.noteData(stream, this.#lastStreamId);
    } else {
      this.#resetStream(streamId, ErrorCode.FlowControlError);
    }
  }

  /** The connection's window never closes: pings, renewals and unlocks must pass the requests that wait. */
  #acknowledge(frameBytes: number): void {
    this.#unacknowledgedBytes += frameBytes;
    if (this.#unacknowledgedBytes < CONNECTION_WINDOW_BYTES / 2) return;
    this.writer.windowUpdate(0, this.#unacknowledgedBytes);
    this.#unacknowledgedBytes = 0;
    this.queued();
  }

  #onHeaders(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId % 2 === 0) throw protocolError(`HEADERS on stream ${streamId}`);
    let from = start;
    let to = end;
    if ((flags & Flag.Padded) !== 0) {
      from++;
      to = end - paddingOf(buf, start, end);
    }
    let isSelfDependent = false;
    if ((flags & Flag.Priority) !== 0) {
      if (to - from < 5) throw frameSizeError('HEADERS', end - start);
      isSelfDependent = dependencyAt(buf, from) === streamId;
      from += 5;
    }
    const isEnd = (flags & Flag.EndStream) !== 0;
    if ((flags & Flag.EndHeaders) === 0) {
      this.#headerBlock = new HeaderBlock(streamId, isEnd);
      this.#addToBlock(this.#headerBlock, buf.subarray(from, to));
    } else {
      this.#onHeaderBlock(streamId, isEnd, this.#decoder.decode(buf, from, to));
    }
    if (isSelfDependent) this.#resetStream(streamId, ErrorCode.ProtocolError);
  }

  #onContinuation(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    const block = this.#headerBlock;
    if (block === undefined || block.streamId !== streamId) throw protocolError('CONTINUATION out of place');
    if (start === end) this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    this.#addToBlock(block, buf.subarray(start, end));
    if ((flags & Flag.EndHeaders) === 0) return;
    this.#headerBlock = undefined;
    this.memoryChanged(-block.bytes);
    const joined = block.joined();
    this.#onHeaderBlock(streamId, block.isEndOfStream, this.#decoder.decode(joined, 0, joined.length));
  }

  #addToBlock(block: HeaderBlock, part: Buffer): void {
    // First, because a block also counts the part that it rejects.
    this.memoryChanged(part.length);
    block.add(part);
  }

  #onWindowUpdate(streamId: number, buf: Buffer, start: number, end: number): void {
    if (end - start !== 4) throw frameSizeError('WINDOW_UPDATE', end - start);
    const increment = buf.readUInt32BE(start) & 0x7fff_ffff;
    if (streamId === 0) {
      if (increment === 0) throw protocolError('WINDOW_UPDATE by 0');
      this.scheduler.window += increment;
      if (this.scheduler.window > WINDOW_MAX)
        throw new ConnectionError(ErrorCode.FlowControlError, 'the window is too large');
      if (this.scheduler.hasReady) this.queued();
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) this.#checkNotIdle(streamId, 'WINDOW_UPDATE');
    else if (increment === 0) this.#resetStream(streamId, ErrorCode.ProtocolError);
    else if (!stream.growSendWindow(increment, WINDOW_MAX)) this.#resetStream(streamId, ErrorCode.FlowControlError);
  }

  #onRstStream(streamId: number, start: number, end: number): void {
    if (end - start !== 4) throw frameSizeError('RST_STREAM', end - start);
    this.#checkNotIdle(streamId, 'RST_STREAM');
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return this.#guard.onLateReset(this.#readScheduler.nowMs);
    if (!stream.hasResponded) this.#guard.onReset(this.#readScheduler.nowMs);
    stream.reset();
  }

  #onSettings(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('SETTINGS on a stream');
    if ((flags & Flag.Ack) !== 0) {
      if (end !== start) throw frameSizeError('SETTINGS acknowledgement', end - start);
      if (!this.#hasSettings) throw protocolError('SETTINGS acknowledged before any');
      return;
    }
    this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    if (!this.#hasSettings) this.#timers.handshakeDone();
    this.#hasSettings = true;
    const { headerTableBytes, windowDelta } = this.#settings.apply(buf, start, end);
    if (headerTableBytes !== undefined) this.encoder.setTableSize(headerTableBytes);
    if (windowDelta !== 0) {
      for (const stream of this.#streams.all()) {
        if (!stream.growSendWindow(windowDelta, WINDOW_MAX))
          throw new ConnectionError(ErrorCode.FlowControlError, 'a window is too large');
      }
    }
    this.writer.frame(FrameType.Settings, Flag.Ack, 0, 0);
    this.queued();
  }

  #onPing(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('PING on a stream');
    if (end - start !== 8) throw frameSizeError('PING', end - start);
    if ((flags & Flag.Ack) !== 0) {
      this.#uploads?.notePingAck(buf.subarray(start, end));
      if (this.#receipts.noteAck(buf.subarray(start, end))) this.queued();
      return;
    }
    this.#pingAcks.acknowledge(buf.subarray(start, end));
    if (this.#pings.isTooMany(this.#readScheduler.nowMs, this.#streams.size)) {
      throw new ConnectionError(ErrorCode.EnhanceYourCalm, TOO_MANY_PINGS);
    }
    if (!this.#pings.wasEarned) this.#guard.onIdleFrame(this.#readScheduler.nowMs);
  }

  #onPriority(streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('PRIORITY on stream 0');
    this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    if (end - start !== 5) this.#resetStream(streamId, ErrorCode.FrameSizeError);
    else if (dependencyAt(buf, start) === streamId) this.#resetStream(streamId, ErrorCode.ProtocolError);
  }

  // ---- Streams ----

  #onHeaderBlock(streamId: number, isEnd: boolean, headers: RequestHeaders): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) {
      if (stream.isRemoteClosed) this.#resetStream(streamId, ErrorCode.StreamClosed);
      else if (!isEnd || !headers.isValidTrailer) this.#resetStream(streamId, ErrorCode.ProtocolError);
      else stream.endOfRequest();
      return;
    }
    if (streamId <= this.#lastStreamId) {
      if (this.#wasRecentlyClosed(streamId)) return;
      throw new ConnectionError(ErrorCode.StreamClosed, `HEADERS on the closed stream ${streamId}`);
    }
    if (this.#isGoingAway) return;
    this.#lastStreamId = streamId;
    if (headers.isTooLarge) this.#refuse(streamId, isEnd, TOO_LARGE);
    else if (headers.fault !== undefined) this.#resetStream(streamId, ErrorCode.ProtocolError);
    else if (this.#streams.size >= this.#streamsMax) this.#refuseStream(streamId);
    else if (headers.refusal === undefined) this.#openStream(streamId, isEnd, headers);
    else if (!this.#isForHttp(headers)) this.#refuse(streamId, isEnd, headers.refusal);
    else this.#openExchange(streamId, isEnd, headers);
  }

  #isForHttp(headers: RequestHeaders): boolean {
    const { http } = this.#owner.options;
    return http !== undefined && isPlainHttp(headers.path ?? '', headers.get('content-type'));
  }

  #openExchange(streamId: number, isEnd: boolean, headers: RequestHeaders): void {
    if (!this.admitsCall(streamId, headers.path, 0)) {
      this.#resetStream(streamId, ErrorCode.RefusedStream);
      return;
    }
    const exchange = new HttpStream(this, streamId, headers, this.#settings.initialWindow);
    this.#streams.add(exchange);
    if (isEnd) exchange.endOfRequest();
    this.#owner.options.http?.(exchange);
  }

  #openStream(streamId: number, isEnd: boolean, headers: RequestHeaders): void {
    const stream = new H2Stream(this, streamId, headers, this.#settings.initialWindow);
    this.#streams.add(stream);
    stream.start(this.#owner.options.opener.open(headers.path ?? '', stream));
    if (isEnd) stream.endOfRequest();
  }

  #refuseStream(streamId: number): void {
    this.refused('streams', `${this.#streamsMax} streams are open`);
    this.#resetStream(streamId, ErrorCode.RefusedStream);
  }

  #refuse(streamId: number, isEnd: boolean, refusal: Refusal): void {
    if (refusal === TOO_LARGE) this.refused('headers', refusal.message);
    const length = this.encoder.refusal(refusal);
    this.writer.headers(streamId, Flag.EndHeaders | Flag.EndStream, this.encoder.block, length);
    if (!isEnd) this.#resetStream(streamId, ErrorCode.NoError);
    this.written();
  }

  #resetStream(streamId: number, code: ErrorCode): void {
    this.writer.rstStream(streamId, code);
    this.queued();
    if (streamId > this.#lastStreamId) return;
    this.#recentlyClosed.note(streamId);
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    stream.reset();
    this.#guard.onProvokedReset(this.#readScheduler.nowMs);
  }

  /** Handles DATA for a stream that is not open for receiving. */
  #onStrayFrame(streamId: number): void {
    this.#checkNotIdle(streamId, 'DATA');
    if (streamId <= this.#lastRefusedId || this.#wasRecentlyClosed(streamId)) return;
    this.#guard.onIdleFrame(this.#readScheduler.nowMs);
    this.#resetStream(streamId, ErrorCode.StreamClosed);
  }

  #checkNotIdle(streamId: number, what: string): void {
    if (streamId === 0) throw protocolError(`${what} on stream 0`);
    if (streamId % 2 === 0 || streamId > this.#lastStreamId) {
      // After GOAWAY, the client may have opened streams that the server ignored.
      if (!this.#isGoingAway) throw protocolError(`${what} on the idle stream ${streamId}`);
    }
  }

  #wasRecentlyClosed(streamId: number): boolean {
    return streamId > this.#lastStreamId || this.#recentlyClosed.has(streamId);
  }

  // ---- The socket ----

  #sendSettings(): void {
    const settings: [number, number][] = [
      [Setting.InitialWindowSize, STREAM_WINDOW_BYTES],
      [Setting.MaxHeaderListSize, HEADER_LIST_BYTES_MAX],
      [Setting.MaxConcurrentStreams, this.#streamsMax],
    ];
    this.writer.settings(settings);
    this.writer.windowUpdate(0, CONNECTION_WINDOW_BYTES - WINDOW_DEFAULT);
    this.queued();
  }

  /** Flushes the collected frames, plus queued stream data until the socket holds `wantedBytes`. */
  #write(wantedBytes: number): void {
    const writeChunkBytes = Math.min(wantedBytes, this.#capacity.bytes + this.#receipts.unreadBytesMax);
    const { scheduler, writer } = this;
    if (scheduler.hasReady) {
      // No 'drain' follows a small write, so the recorded socket backlog may be stale.
      this.#updateSocketBacklog(0);
      writer.prepareFor(Math.min(scheduler.nextBytes, writeChunkBytes - this.#capacity.bytes));
      if (scheduler.pump(() => !writer.isComplete && this.#hasCapacity(writeChunkBytes)) > 0) this.#pings.onSend();
    }
    const { pendingBytes } = writer;
    if (this.#receipts.noteWritten(pendingBytes)) writer.raw(FrameType.Ping, 0, RECEIPT_PAYLOAD);
    writer.flushTo(this.#socket);
    this.#updateSocketBacklog(pendingBytes);
    if (!scheduler.hasReady || scheduler.window <= 0) this.#capacity.idle();
    if (this.#capacity.bytes > SOCKET_BYTES_MAX) this.#resumeReading ??= this.#readScheduler.pause();
    if (this.#isGoingAway && this.#streams.size === 0) this.#end();
  }

  #growChunk(): boolean {
    return this.#capacity.grow(this.#capacity.bytes + this.writer.pendingBytes + this.scheduler.estimatedBytes);
  }

  /** A small chunk is below the socket's high-water mark, so no 'drain' follows it. */
  #onEmpty(): void {
    if (this.#capacity.bytes >= SMALL_WRITE_CHUNK_BYTES) this.#onDrain();
  }

  #onDrain(): void {
    this.#updateSocketBacklog(0);
    if (!this.scheduler.hasReady) this.#capacity.idle();
    if (this.#socket.writableLength === 0) this.writer.releaseInFlight();
    if (this.scheduler.hasReady) this.#owner.writeScheduler.drained(this);
    const resume = this.#resumeReading;
    this.#resumeReading = undefined;
    resume?.();
  }

  #updateSocketBacklog(writtenBytes: number): void {
    const change = this.#capacity.note(writtenBytes, this.#isClosed ? 0 : this.#socket.writableLength);
    if (change !== 0) this.memoryChanged(change);
    // No stream writes while the client reads a large backlog.
    if (change < 0) this.movedBytes -= change;
  }

  #hasCapacity(writeChunkBytes = this.#capacity.writeChunkBytes): boolean {
    return this.#capacity.bytes + this.writer.pendingBytes < writeChunkBytes && !this.#receipts.isAwaited;
  }

  /** Sends GOAWAY with the error, then closes the connection. */
  #fail(error: unknown): void {
    if (error instanceof ConnectionError) {
      this.refused(error.code === ErrorCode.EnhanceYourCalm ? 'flood' : 'protocol', error.message);
      this.#goAwayNow(error.code, error.message);
      return;
    }
    const stack = error instanceof Error ? error.stack : String(error);
    this.#owner.options.logger.error('gRPC connection failed', { remote: this.remote, error: stack });
    this.#goAwayNow(ErrorCode.InternalError, '');
  }

  #goAwayNow(code: ErrorCode, text: string): void {
    this.writer.goaway(this.#lastStreamId, code, text);
    this.writer.flushTo(this.#socket);
    this.#end();
  }

  /**
   * Half-closes the socket and keeps reading for up to LINGER_MS. Closing with unread input could make the kernel drop
   * data that is still on its way to the client.
   */
  #end(): void {
    this.#socket.end();
    this.#socket.resume();
    const cancel = this.#owner.options.clock.after(LINGER_MS, () => this.#socket.destroy());
    this.#socket.on('close', cancel);
    this.#close();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timers.stop();
    this.#pingAcks.stop();
    this.writer.clear();
    this.#capacity.close();
    this.#updateSocketBacklog(0);
    for (const stream of this.#streams.all()) stream.reset();
    if (this.#headerBlock !== undefined) this.memoryChanged(-this.#headerBlock.bytes);
    this.#headerBlock = undefined;
    this.pool.evictor.leave(this);
    this.#owner.closed(this);
  }
}
