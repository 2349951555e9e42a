/** One gRPC connection to the member, with the flow control of etcd's Go client. It runs on the loop's remote time. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { HpackDecoder } from '#adapters/rpc/h2/hpack-decoder.ts';
import { BdpEstimator } from '../../bench/load/bdp-estimator.ts';
import { block, data, F, frame, headers, message, PREFACE, settings, T, uint32 } from '../support/h2-frames.ts';
import { COST } from './costs.ts';
import type { EventLoop } from './event-loop.ts';

export const OK = 'OK';
const FIRST_WINDOW_BYTES = 65_535;
const FRAME_BYTES = 16_384;
const INITIAL_WINDOW_SIZE = 4;
/** The payload of grpc-go's bandwidth PINGs. */
const BDP_PING = [2, 4, 16, 16, 9, 14, 7, 7];

export interface ClientOptions {
  /** The windows stay at 64 kB, as those of many clients do. */
  readonly hasFixedWindow?: boolean;
  /** The application's pace. Default: no limit. */
  readonly readBytesPerMs?: number;
  /** The link's pace. Default: no limit. */
  readonly sendBytesPerMs?: number;
  /** The client reads nothing, and sends only the first window of each request. */
  readonly isStalled?: boolean;
  /** A request ends with a frame of its own, this much later. */
  readonly endDelayMs?: number;
  /** A stream without a window blocks the others, as in a proxy whose buffer is full. */
  readonly isProxy?: boolean;
  readonly oneWayMs?: number;
}

export interface Call {
  /** Receives OK or the error's text. */
  readonly onEnd: (status: string) => void;
  /** If it is set, the client's side stays open. */
  readonly onMessage?: ((message: Buffer) => void) | 'discard';
}

interface Stream extends Call {
  /** What the member's WINDOW_UPDATEs have granted, less what was sent. The initial window adds to it. */
  creditBytes: number;
  unsent: Buffer;
  parts: Buffer[];
  bytes: number;
}

/** Calls with one request share its framed copy. */
const framed = new WeakMap<Uint8Array, Buffer>();

export class Client {
  /** The member's end. */
  readonly socket: Socket;
  /** A stopped process reads nothing from its socket. */
  isStopped = false;
  readonly #unread: Buffer[] = [];
  readonly #loop: EventLoop;
  readonly #options: ClientOptions;
  readonly #streams = new Map<number, Stream>();
  readonly #decoder = new HpackDecoder();
  readonly #estimator = new BdpEstimator();
  /** The streams that have data and a window, in the order of their turns. Each sends one frame per turn. */
  readonly #sending = new Set<number>();
  /** Bytes that are read and not yet reported, by stream. 0 is the connection. */
  readonly #unreported = new Map<number, number>();
  #sendWindow = FIRST_WINDOW_BYTES;
  #receiveWindow = FIRST_WINDOW_BYTES;
  #initialWindow = FIRST_WINDOW_BYTES;
  #isPumpDue = false;
  #isClosed = false;
  #nextId = 1;
  #readUntilMs = 0;

  constructor(loop: EventLoop, options: ClientOptions) {
    this.#loop = loop;
    this.#options = options;
    this.socket = new Duplex({
      read: () => {},
      writev: (parts, done) => {
        const bytes = Buffer.concat(parts.map(({ chunk }) => chunk as Buffer));
        loop.spend(COST.socketWrite + COST.writtenByte * bytes.length);
        loop.remote.at(loop.nowMs + (options.oneWayMs ?? COST.oneWay), () => this.#receive(bytes));
        // As over TLS, a write completes only when the loop polls.
        loop.io.at(0, done);
      },
    }) as Socket;
    this.socket.on('data', (bytes: Buffer) =>
      loop.spend(COST.readByte * bytes.length + (bytes[3] === T.Headers ? COST.request : 0)),
    );
    this.#send(Buffer.concat([PREFACE, settings()]));
  }

  call(path: string, request: Uint8Array, call: Call): void {
    if (this.#isClosed) return;
    const [id, unsent] = [this.#nextId, framed.get(request) ?? message(request)];
    framed.set(request, unsent);
    this.#nextId += 2;
    this.#streams.set(id, { ...call, creditBytes: 0, unsent, parts: [], bytes: 0 });
    this.#send(headers(id, block(path)));
    this.#sending.add(id);
    this.#pumpAfter(0);
  }

  get unreadBytes(): number {
    return this.#unread.reduce((sum, { length }) => sum + length, 0);
  }

  resume(): void {
    this.isStopped = false;
    for (const bytes of this.#unread.splice(0)) this.#receive(bytes);
  }

  close(): void {
    this.#isClosed = true;
    this.#streams.clear();
    this.socket.destroy();
  }

  /** Not at once, so that calls which begin together interleave. */
  #pumpAfter(delayMs: number): void {
    if (this.#isPumpDue) return;
    this.#isPumpDue = true;
    this.#loop.remote.at(this.#loop.remote.nowMs + delayMs, () => {
      this.#isPumpDue = false;
      this.#pump();
    });
  }

  #pump(): void {
    const { endDelayMs, isProxy = false, sendBytesPerMs = Infinity } = this.#options;
    const { remote } = this.#loop;
    for (const id of this.#sending) {
      if (this.#sendWindow === 0) return;
      const stream = this.#streams.get(id);
      if (isProxy && stream?.creditBytes === -this.#initialWindow && stream.unsent.length > 0) return;
      this.#sending.delete(id);
      if (stream === undefined) continue;
      const part = stream.unsent.subarray(
        0,
        Math.min(FRAME_BYTES, this.#sendWindow, this.#initialWindow + stream.creditBytes),
      );
      if (part.length === 0) continue;
      stream.unsent = stream.unsent.subarray(part.length);
      stream.creditBytes -= part.length;
      this.#sendWindow -= part.length;
      const isLast = stream.unsent.length === 0 && stream.onMessage === undefined;
      this.#send(data(id, part, isLast && endDelayMs === undefined ? F.EndStream : 0));
      if (stream.unsent.length > 0) this.#sending.add(id);
      if (isLast && endDelayMs !== undefined)
        remote.at(remote.nowMs + endDelayMs, () => this.#streams.has(id) && this.#send(data(id, Buffer.alloc(0))));
      if (sendBytesPerMs < Infinity) return this.#pumpAfter(part.length / sendBytesPerMs);
    }
  }

  #send(bytes: Buffer): void {
    this.#loop.io.at(this.#loop.remote.nowMs + (this.#options.oneWayMs ?? COST.oneWay), () => this.socket.push(bytes));
  }

  #receive(bytes: Buffer): void {
    if (this.isStopped) return void this.#unread.push(bytes);
    for (let at = 0; at < bytes.length;) {
      const end = at + 9 + bytes.readUIntBE(at, 3);
      this.#onFrame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), bytes.subarray(at + 9, end));
      at = end;
    }
  }

  #onFrame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === T.Data) this.#onData(id, payload);
    else if (type === T.Ping && (flags & F.Ack) === 0) this.#send(frame(T.Ping, F.Ack, 0, payload));
    else if (type === T.Ping) this.#onPingAck();
    else if (type === T.RstStream) this.#end(id, 'reset');
    else if (type === T.Goaway) for (const open of Array.from(this.#streams.keys())) this.#end(open, 'disconnected');
    else if (type === T.Headers) {
      const fields = this.#decoder.decode(payload, 0, payload.length);
      if ((flags & F.EndStream) !== 0) this.#end(id, fields.get('grpc-message') || OK);
    } else if (type === T.WindowUpdate) this.#onWindowUpdate(id, payload.readUInt32BE());
    else if (type === T.Settings) {
      for (let at = 0; at < payload.length; at += 6)
        if (payload.readUInt16BE(at) === INITIAL_WINDOW_SIZE) this.#initialWindow = payload.readUInt32BE(at + 2);
      for (const open of this.#streams.keys()) this.#onWindowUpdate(open, 0);
    }
  }

  #onWindowUpdate(id: number, bytes: number): void {
    const stream = this.#streams.get(id);
    if (id === 0) this.#sendWindow += bytes;
    else if (stream !== undefined && this.#options.isStalled !== true) {
      stream.creditBytes += bytes;
      this.#sending.add(id);
    }
    this.#pumpAfter(0);
  }

  #end(id: number, status: string): void {
    const stream = this.#streams.get(id);
    this.#streams.delete(id);
    this.#unreported.delete(id);
    if (this.#options.isProxy === true) this.#pumpAfter(0);
    stream?.onEnd(status);
  }

  #onData(id: number, payload: Buffer): void {
    if (this.#options.isStalled === true) return;
    const { remote } = this.#loop;
    const { hasFixedWindow = false, readBytesPerMs = Infinity } = this.#options;
    if (!hasFixedWindow && this.#estimator.onData(payload.length, this.#receiveWindow, remote.nowMs))
      this.#send(frame(T.Ping, 0, 0, BDP_PING));
    this.#readUntilMs = Math.max(this.#readUntilMs, remote.nowMs) + payload.length / readBytesPerMs;
    remote.at(this.#readUntilMs, () => {
      this.#report(0, payload.length);
      if (this.#streams.has(id)) this.#report(id, payload.length);
    });
    const stream = this.#streams.get(id);
    if (typeof stream?.onMessage === 'function') assemble(stream, payload, stream.onMessage);
  }

  #report(id: number, readBytes: number): void {
    const bytes = (this.#unreported.get(id) ?? 0) + readBytes;
    const isDue = bytes >= this.#receiveWindow / 4;
    this.#unreported.set(id, isDue ? 0 : bytes);
    if (isDue) this.#send(frame(T.WindowUpdate, 0, id, uint32(bytes)));
  }

  #onPingAck(): void {
    const window = this.#estimator.onPingAck(this.#receiveWindow, this.#loop.remote.nowMs);
    if (window <= this.#receiveWindow) return;
    this.#send(frame(T.WindowUpdate, 0, 0, uint32(window - this.#receiveWindow)));
    this.#send(settings([INITIAL_WINDOW_SIZE, window]));
    this.#receiveWindow = window;
  }
}

function assemble(stream: Stream, payload: Buffer, onMessage: (message: Buffer) => void): void {
  stream.parts.push(payload);
  stream.bytes += payload.length;
  while (stream.bytes >= 5) {
    const end = 5 + Buffer.concat(stream.parts, 5).readUInt32BE(1);
    if (stream.bytes < end) return;
    const joined = Buffer.concat(stream.parts);
    stream.parts = [joined.subarray(end)];
    stream.bytes -= end;
    onMessage(joined.subarray(5, end));
  }
}
