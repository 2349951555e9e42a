/** One gRPC connection to the member, with the flow control of etcd's Go client. It runs on the loop's remote time. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { HpackDecoder } from '#adapters/rpc/h2/hpack-decoder.ts';
import { Queue } from '#core/base/queue.ts';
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
  /** A request ends with a frame of its own, this much later. */
  readonly endDelayMs?: number;
}

export interface Call {
  /** Receives OK or the error's text. */
  readonly onEnd: (status: string) => void;
  /** If it is set, the client's side stays open. */
  readonly onMessage?: (message: Buffer) => void;
}

interface Stream extends Call {
  parts: Buffer[];
  bytes: number;
}

export class Client {
  /** The member's end. */
  readonly socket: Socket;
  readonly #loop: EventLoop;
  readonly #options: ClientOptions;
  readonly #streams = new Map<number, Stream>();
  readonly #decoder = new HpackDecoder();
  readonly #estimator = new BdpEstimator();
  /** HEADERS and DATA frames that wait for the connection's window. No request exceeds a stream's. */
  readonly #unsent = new Queue<Buffer>();
  /** Bytes that are read and not yet reported, by stream. 0 is the connection. */
  readonly #unreported = new Map<number, number>();
  #sendWindow = FIRST_WINDOW_BYTES;
  #receiveWindow = FIRST_WINDOW_BYTES;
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
        loop.remote.at(loop.nowMs + COST.oneWay, () => this.#receive(bytes));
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
    const [id, body, { endDelayMs }] = [this.#nextId, message(request), this.#options];
    this.#nextId += 2;
    this.#streams.set(id, { ...call, parts: [], bytes: 0 });
    this.#unsent.push(headers(id, block(path)));
    const endsAtOnce = call.onMessage === undefined && endDelayMs === undefined;
    for (let at = 0; at < body.length; at += FRAME_BYTES) {
      const isEnd = endsAtOnce && at + FRAME_BYTES >= body.length;
      this.#unsent.push(data(id, body.subarray(at, at + FRAME_BYTES), isEnd ? F.EndStream : 0));
    }
    this.#pump();
    if (endDelayMs === undefined) return;
    this.#loop.remote.at(this.#loop.remote.nowMs + endDelayMs, () => {
      this.#unsent.push(data(id, Buffer.alloc(0)));
      this.#pump();
    });
  }

  #pump(): void {
    for (let next = this.#unsent.peek(); next !== undefined; next = this.#unsent.peek()) {
      const bytes = next[3] === T.Data ? next.length - 9 : 0;
      if (bytes > this.#sendWindow) return;
      this.#unsent.shift();
      if (!this.#streams.has(next.readUInt32BE(5))) continue;
      this.#sendWindow -= bytes;
      this.#send(next);
    }
  }

  #send(bytes: Buffer): void {
    this.#loop.io.at(this.#loop.remote.nowMs + COST.oneWay, () => this.socket.push(bytes));
  }

  #receive(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      const end = at + 9 + bytes.readUIntBE(at, 3);
      this.#onFrame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), bytes.subarray(at + 9, end));
      at = end;
    }
  }

  #onFrame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === T.Data) this.#onData(id, payload);
    else if (type === T.Ping) this.#onPingAck();
    else if (type === T.RstStream) this.#end(id, 'reset');
    else if (type === T.Goaway) for (const open of Array.from(this.#streams.keys())) this.#end(open, 'disconnected');
    else if (type === T.Headers) {
      const fields = this.#decoder.decode(payload, 0, payload.length);
      if ((flags & F.EndStream) !== 0) this.#end(id, fields.get('grpc-message') || OK);
    } else if (type === T.WindowUpdate && id === 0) {
      this.#sendWindow += payload.readUInt32BE();
      this.#pump();
    }
  }

  #end(id: number, status: string): void {
    const stream = this.#streams.get(id);
    this.#streams.delete(id);
    this.#unreported.delete(id);
    stream?.onEnd(status);
  }

  #onData(id: number, payload: Buffer): void {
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
    if (stream?.onMessage !== undefined) assemble(stream, payload, stream.onMessage);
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
