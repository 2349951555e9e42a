/** One HTTP/2 connection of a client: frames in, streams, flow control, frames out (RFC 9113). */

import type { Socket } from 'node:net';
import { Code } from '../../base/etcd-error.ts';
import type { Holder } from '../../server/callers/memory-budget.ts';
import { peerOf } from '../connection.ts';
import { type PingPolicy, pingPolicy, TOO_MANY_PINGS } from '../ping-policy.ts';
import { isPlainHttp } from '../plain-http.ts';
import type { ResolvedTransportOptions } from '../transport-options.ts';
import type { Peer } from '../transport.ts';
import { STREAM_WINDOW_BYTES } from './connection-stream.ts';
import type { ConnectionStream, StreamOwner } from './connection-stream.ts';
import { ConnectionTimers } from './connection-timers.ts';
import type { TimedConnection } from './connection-timers.ts';
import { FloodGuard, calm } from './flood-guard.ts';
import { FrameParser } from './frame-parser.ts';
import type { FrameSink } from './frame-parser.ts';
import { ReadScheduler } from './read-scheduler.ts';
import { FrameWriter } from './frame-writer.ts';
import { dependencyAt, frameSizeError, paddingOf } from './frame-fields.ts';
import { H2Stream } from './h2-stream.ts';
import { HeaderBlock } from './header-block.ts';
import { HEADER_LIST_BYTES_MAX, HpackDecoder } from './hpack-decoder.ts';
import { HttpStream } from './http-stream.ts';
import { PeerSettings } from './peer-settings.ts';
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
import { ReceiveWindow } from './receive-window.ts';
import { RecentlyClosed } from './recently-closed.ts';
import type { RequestHeaders } from './request-headers.ts';
import type { Refusal } from './request-refusal.ts';
import { ResponseEncoder } from './response-encoder.ts';
import { SendScheduler } from './send-scheduler.ts';
import type { WriteScheduler, ScheduledWriter } from './write-scheduler.ts';
import { WRITE_CHUNK_BYTES, SocketCapacity } from './socket-capacity.ts';
import { StreamTable } from './stream-table.ts';

/** What the client may send on all streams together ahead of our reading it off the socket. */
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024;
/** A stream that has no more than this queued does not wait in line with the long answers. */
const SHORT_BYTES_MAX = 64 * 1024;
/** Bytes in the socket from which a client that reads nothing, but makes us answer, is dropped. */
const SOCKET_BYTES_FATAL = 4 * 1024 * 1024;
/** A limit where --max-concurrent-streams has none. */
const OPEN_STREAMS_MAX = 100_000;
const TOO_LARGE: Refusal = { httpStatus: 431, code: Code.ResourceExhausted, message: 'the headers are too large' };
/** For a last GOAWAY to reach the client. */
const LINGER_MS = 500;

export interface ConnectionOwner {
  readonly options: ResolvedTransportOptions;
  readonly writeScheduler: WriteScheduler;
  closed(connection: H2Connection): void;
}

export class H2Connection implements FrameSink, StreamOwner, TimedConnection, ScheduledWriter, Holder {
  readonly peer: Peer;
  readonly writer: FrameWriter;
  readonly encoder = new ResponseEncoder();
  readonly scheduler = new SendScheduler();
  readonly maxReceiveBytes: number;
  isFlushDue = false;
  readonly #owner: ConnectionOwner;
  readonly #socket: Socket;
  readonly #turns: ReadScheduler;
  readonly #decoder = new HpackDecoder();
  readonly #settings = new PeerSettings();
  readonly #guard = new FloodGuard();
  readonly #pings: PingPolicy;
  readonly #streams = new StreamTable<ConnectionStream>();
  readonly #streamsMax: number;
  /** The highest stream id the client has used; streams up to it that are not in the map are closed. */
  #lastStreamId = 0;
  /** HEADERS without END_HEADERS: only its CONTINUATION may follow. */
  #headerBlock: HeaderBlock | undefined;
  #hasSettings = false;
  readonly #receiveWindow = new ReceiveWindow(CONNECTION_WINDOW_BYTES);
  readonly #room: SocketCapacity;
  /** Whether a call has given a short answer since the last flush, written or queued. */
  #hasAnswered = false;
  readonly #recentlyClosed = new RecentlyClosed();
  /** GOAWAY is sent: new streams are ignored, and the connection ends with the last open one. */
  #isGoingAway = false;
  /** Nothing more is read or sent. */
  #isClosed = false;
  readonly #timers: ConnectionTimers;
  /** What its streams hold in memory, and what they have let go of since the start. */
  #heldBytes = 0;
  #releasedBytes = 0;

  constructor(socket: Socket, owner: ConnectionOwner) {
    this.#socket = socket;
    this.#owner = owner;
    const { options } = owner;
    this.peer = peerOf(socket);
    this.writer = new FrameWriter({ borrows: !this.peer.isTls });
    this.#room = new SocketCapacity(options.clock, this.peer.isTls);
    this.maxReceiveBytes = options.opener.maxReceiveBytes;
    this.#pings = pingPolicy(options, this.peer.isTls);
    this.#streamsMax = Math.min(options.maxConcurrentStreams, OPEN_STREAMS_MAX);
    this.#turns = new ReadScheduler({
      socket,
      clock: options.clock,
      parser: new FrameParser(this),
      isClosed: () => this.#isClosed,
      onError: (error) => this.#fail(error),
    });
    this.#timers = new ConnectionTimers(this, options);
    options.held.join(this);
    socket.on('data', (chunk: Buffer) => this.#turns.feed(chunk));
    socket.on('drain', () => this.#onDrain());
    socket.on('error', () => this.#close());
    socket.on('end', () => this.#close());
    socket.on('close', () => this.#close());
    this.#sendSettings();
  }

  // ---- ScheduledWriter ----

  get hasChunk(): boolean {
    return !this.#isClosed && this.scheduler.hasReady && this.scheduler.window > 0 && this.#hasRoom(WRITE_CHUNK_BYTES);
  }

  flush(): boolean {
    const hasAnswered = this.#hasAnswered;
    this.#hasAnswered = false;
    if (!this.#isClosed) this.#write(this.scheduler.nextBytes <= SHORT_BYTES_MAX ? WRITE_CHUNK_BYTES : 0);
    return hasAnswered;
  }

  sendPortion(isQuiet: boolean): void {
    // After GOAWAY the last portion has only LINGER_MS to leave.
    this.#write(isQuiet && !this.#isGoingAway ? this.#room.portionBytesMax : WRITE_CHUNK_BYTES);
  }

  // ---- Towards the transport ----

  /** GOAWAY; the connection ends when its last stream has. */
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

  heardMs(): number {
    return this.#turns.nowMs;
  }

  /** The highest id tells as well as their number. */
  get streamsSoFar(): number {
    return this.#lastStreamId;
  }

  get openStreams(): number {
    return this.#streams.size;
  }

  sendPing(): void {
    this.writer.raw(FrameType.Ping, 0, Buffer.alloc(8));
    this.queued();
  }

  // ---- StreamOwner ----

  mayWrite(bytes: number): boolean {
    this.#hasAnswered = true;
    return bytes <= this.scheduler.window && this.#hasRoom(WRITE_CHUNK_BYTES);
  }

  written(): void {
    this.#pings.onSend();
    this.queued();
  }

  queued(): void {
    this.#owner.writeScheduler.add(this);
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get releasedBytes(): number {
    return this.#releasedBytes;
  }

  heldChanged(byBytes: number): void {
    this.#heldBytes += byBytes;
    if (byBytes < 0) this.#releasedBytes -= byBytes;
    this.#owner.options.held.changed(byBytes);
  }

  evict(): void {
    if (this.#isClosed) return;
    const { logger } = this.#owner.options;
    logger.warn('closing a gRPC connection that holds much memory', {
      remote: this.peer.address,
      bytes: this.#heldBytes,
    });
    this.#fail(calm('too much memory held'));
  }

  over(stream: ConnectionStream): void {
    this.#streams.delete(stream.id);
    if (stream.hasAnswered) this.#guard.onAnswered();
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
        return;
      case FrameType.PushPromise:
        throw protocolError('PUSH_PROMISE from a client');
      default:
        this.#guard.onIdleFrame(this.#turns.nowMs);
    }
  }

  #onDataFrame(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('DATA on stream 0');
    const frameBytes = end - start;
    const isEnd = (flags & Flag.EndStream) !== 0;
    if (frameBytes === 0 && !isEnd) this.#guard.onIdleFrame(this.#turns.nowMs);
    const openedBytes = this.#receiveWindow.take(frameBytes);
    if (openedBytes > 0) {
      this.writer.windowUpdate(0, openedBytes);
      this.queued();
    }

    let from = start;
    let to = end;
    if ((flags & Flag.Padded) !== 0) {
      from++;
      to = end - paddingOf(buf, start, end);
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRemoteClosed) {
      this.#onStrayFrame(streamId);
    } else if (!stream.data(buf, from, to, frameBytes, isEnd)) {
      this.#resetStream(streamId, ErrorCode.FlowControlError);
    }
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
    if (start === end) this.#guard.onIdleFrame(this.#turns.nowMs);
    this.#addToBlock(block, buf.subarray(start, end));
    if ((flags & Flag.EndHeaders) === 0) return;
    this.#headerBlock = undefined;
    this.heldChanged(-block.bytes);
    const whole = block.whole();
    this.#onHeaderBlock(streamId, block.isEndOfStream, this.#decoder.decode(whole, 0, whole.length));
  }

  #addToBlock(block: HeaderBlock, part: Buffer): void {
    block.add(part);
    this.heldChanged(part.length);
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
    else if (!stream.widen(increment, WINDOW_MAX)) this.#resetStream(streamId, ErrorCode.FlowControlError);
  }

  #onRstStream(streamId: number, start: number, end: number): void {
    if (end - start !== 4) throw frameSizeError('RST_STREAM', end - start);
    this.#checkNotIdle(streamId, 'RST_STREAM');
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return this.#guard.onLateReset(this.#turns.nowMs);
    if (!stream.hasAnswered) this.#guard.onReset(this.#turns.nowMs);
    stream.reset();
  }

  #onSettings(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('SETTINGS on a stream');
    if ((flags & Flag.Ack) !== 0) {
      if (end !== start) throw frameSizeError('SETTINGS acknowledgement', end - start);
      if (!this.#hasSettings) throw protocolError('SETTINGS acknowledged before any');
      return;
    }
    this.#guard.onIdleFrame(this.#turns.nowMs);
    if (!this.#hasSettings) this.#timers.handshakeDone();
    this.#hasSettings = true;
    const { headerTableBytes, windowDelta } = this.#settings.apply(buf, start, end);
    if (headerTableBytes !== undefined) this.encoder.setTableSize(headerTableBytes);
    if (windowDelta !== 0) {
      for (const stream of this.#streams.all()) {
        if (!stream.widen(windowDelta, WINDOW_MAX))
          throw new ConnectionError(ErrorCode.FlowControlError, 'a window is too large');
      }
    }
    this.writer.frame(FrameType.Settings, Flag.Ack, 0, 0);
    this.queued();
  }

  #onPing(flags: number, streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('PING on a stream');
    if (end - start !== 8) throw frameSizeError('PING', end - start);
    if ((flags & Flag.Ack) !== 0) return;
    this.writer.raw(FrameType.Ping, Flag.Ack, buf.subarray(start, end));
    this.queued();
    if (this.#pings.isTooMany(this.#turns.nowMs, this.#streams.size)) {
      throw new ConnectionError(ErrorCode.EnhanceYourCalm, TOO_MANY_PINGS);
    }
    if (!this.#pings.wasEarned) this.#guard.onIdleFrame(this.#turns.nowMs);
  }

  #onPriority(streamId: number, buf: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('PRIORITY on stream 0');
    this.#guard.onIdleFrame(this.#turns.nowMs);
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
    else if (this.#streams.size >= this.#streamsMax) this.#resetStream(streamId, ErrorCode.RefusedStream);
    else if (headers.refusal === undefined) this.#openStream(streamId, isEnd, headers);
    else if (!this.#isForHttp(headers)) this.#refuse(streamId, isEnd, headers.refusal);
    else this.#openExchange(streamId, isEnd, headers);
  }

  #isForHttp(headers: RequestHeaders): boolean {
    const { http } = this.#owner.options;
    return http !== undefined && isPlainHttp(headers.path ?? '', headers.get('content-type'));
  }

  #openExchange(streamId: number, isEnd: boolean, headers: RequestHeaders): void {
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

  #refuse(streamId: number, isEnd: boolean, refusal: Refusal): void {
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
    // It makes no difference to us whether the client resets its streams or has us do it.
    this.#guard.onReset(this.#turns.nowMs);
  }

  /** DATA for a stream that does not take any. */
  #onStrayFrame(streamId: number): void {
    this.#checkNotIdle(streamId, 'DATA');
    if (this.#wasRecentlyClosed(streamId)) return;
    this.#guard.onIdleFrame(this.#turns.nowMs);
    this.#resetStream(streamId, ErrorCode.StreamClosed);
  }

  #checkNotIdle(streamId: number, what: string): void {
    if (streamId === 0) throw protocolError(`${what} on stream 0`);
    if (streamId % 2 === 0 || streamId > this.#lastStreamId) {
      // After GOAWAY streams may have been opened that were not looked at.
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
    ];
    if (this.#streamsMax < OPEN_STREAMS_MAX) settings.push([Setting.MaxConcurrentStreams, this.#streamsMax]);
    this.writer.settings(settings);
    this.writer.windowUpdate(0, CONNECTION_WINDOW_BYTES - WINDOW_DEFAULT);
    this.queued();
  }

  /** Writes what was collected, and of what is queued as much as fills the socket up to `portionBytes`. */
  #write(portionBytes: number): void {
    const { scheduler, writer } = this;
    if (scheduler.hasReady) {
      // After a short write no 'drain' has told that the socket is empty again.
      this.#lookAtSocket(0);
      writer.prepareFor(Math.min(scheduler.nextBytes, portionBytes - this.#room.bytes));
      if (scheduler.pump(() => !writer.isComplete && this.#hasRoom(portionBytes)) > 0) this.#pings.onSend();
    }
    const { pendingBytes } = writer;
    writer.flushTo(this.#socket);
    this.#lookAtSocket(pendingBytes);
    if (this.#room.bytes > SOCKET_BYTES_FATAL) this.#socket.destroy();
    else if (this.#isGoingAway && this.#streams.size === 0) this.#end();
  }

  #onDrain(): void {
    this.#lookAtSocket(0);
    if (this.#socket.writableLength === 0) this.writer.taken();
    if (this.scheduler.hasReady) this.queued();
  }

  #lookAtSocket(writtenBytes: number): void {
    const change = this.#room.note(writtenBytes, this.#isClosed ? 0 : this.#socket.writableLength);
    if (change !== 0) this.heldChanged(change);
  }

  #hasRoom(portionBytes: number): boolean {
    return this.#room.bytes + this.writer.pendingBytes < portionBytes;
  }

  /** GOAWAY with the reason, then the end. */
  #fail(error: unknown): void {
    const { logger } = this.#owner.options;
    let code: ErrorCode = ErrorCode.InternalError;
    let text = '';
    if (error instanceof ConnectionError) {
      ({ code, message: text } = error);
      logger.debug('closing a gRPC connection', { remote: this.peer.address, code, reason: text });
    } else {
      const stack = error instanceof Error ? error.stack : String(error);
      logger.error('gRPC connection failed', { remote: this.peer.address, error: stack });
    }
    this.writer.goaway(this.#lastStreamId, code, text);
    this.writer.flushTo(this.#socket);
    this.#end();
  }

  /** Sends what is collected and closes; reads on for a moment, lest the system drop what is under way to the client. */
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
    this.writer.clear();
    this.#lookAtSocket(0);
    for (const stream of this.#streams.all()) stream.reset();
    if (this.#headerBlock !== undefined) this.heldChanged(-this.#headerBlock.bytes);
    this.#headerBlock = undefined;
    this.#owner.options.held.leave(this);
    this.#owner.closed(this);
  }
}
