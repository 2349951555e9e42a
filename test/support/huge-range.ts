/** A client that takes a Range response at its own pace, and keeps only a digest of it. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { SegmentReader } from '#adapters/http/gateway/segment-reader.ts';
import { prefixEnd } from '#core/base/bytes.ts';
import { decodeKeyValue } from '#core/gen/mvccpb.ts';
import { encodeRangeRequest } from '#core/gen/rpc.ts';
import { RpcError } from './raw-client.ts';

export const PROTOCOLS = ['gRPC', 'gateway', 'gateway over HTTP/2'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

/** The default of 64 KiB would cost a busy machine two context switches for every four frames. */
const WINDOW_BYTES = 2 * 1024 ** 2;

export interface RangeDigest {
  readonly keys: number;
  readonly count: number;
  /** Covers each key, value and mod revision. */
  readonly hash: string;
}

export interface StartedRange {
  /** The pace of the read. It may be changed at any time. */
  bytesPerSecond: number;
  /** Rejects with an RpcError for a gRPC status, or with the transport's error for an aborted body. */
  readonly result: Promise<RangeDigest>;
  /** Reads at full speed until this many keys have arrived, and then returns to its pace. */
  advanceTo(keys: number): Promise<void>;
  close(): void;
}

interface Response {
  readonly body: Readable;
  /** Call after the body has ended. */
  checkStatus(): void;
  close(): void;
}

/** Starts a serializable read of a prefix, and resolves once the response has begun. */
export async function startRange(
  url: string,
  protocol: Protocol,
  prefix: string,
  { bytesPerSecond = Infinity, token = '' } = {},
): Promise<StartedRange> {
  const response = await send(url, protocol, Buffer.from(prefix), token === '' ? {} : { authorization: token });
  const pace = { bytesPerSecond };
  const digester = new Digester();
  let unpacedKeys = 0;
  const isPaced = (): boolean => digester.keys >= unpacedKeys && !response.body.destroyed;
  async function* paced(): AsyncGenerator<Buffer> {
    for await (const chunk of response.body as AsyncIterable<Buffer>) {
      yield chunk;
      for (let ms = 0; ms < (1000 * chunk.length) / pace.bytesPerSecond && isPaced(); ms += 10) await sleep(10);
    }
    response.checkStatus();
  }
  const close = (): void => response.close();
  const result = (protocol === 'gRPC' ? digestProtobuf : digestJson)(paced(), digester).finally(close);
  // The caller may look at a failure much later, or close the read instead.
  result.catch(() => {});
  const advanceTo = async (keys: number): Promise<void> => {
    unpacedKeys = keys;
    while (digester.keys < keys && !response.body.destroyed) await sleep(100);
  };
  return Object.assign(pace, { result, advanceTo, close });
}

async function send(url: string, protocol: Protocol, key: Buffer, headers: Record<string, string>): Promise<Response> {
  const rangeEnd = Buffer.from(prefixEnd(key) ?? [0]);
  if (protocol === 'gRPC') {
    const message = encodeRangeRequest({ key, rangeEnd, serializable: true });
    const grpc = { ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc', te: 'trailers' };
    return sendHttp2(url, { ...headers, ...grpc }, Buffer.of(0, 0, 0, 0, message.length, ...message));
  }
  const json = JSON.stringify({
    key: key.toString('base64'),
    range_end: rangeEnd.toString('base64'),
    serializable: true,
  });
  if (protocol !== 'gateway') return sendHttp2(url, { ...headers, ':path': '/v3/kv/range' }, json);
  const call = request(`${url}/v3/kv/range`, { method: 'POST', headers, agent: false }).end(json);
  const [body] = (await once(call, 'response')) as [IncomingMessage];
  call.on('error', (error) => body.destroy(error));
  return { body, checkStatus: () => assert.equal(body.statusCode, 200), close: () => void call.destroy() };
}

async function sendHttp2(url: string, headers: Record<string, string>, content: Buffer | string): Promise<Response> {
  // The stream reports the session's errors too.
  const session = connect(url, { settings: { initialWindowSize: WINDOW_BYTES } }).on('error', () => {});
  session.once('connect', () => session.setLocalWindowSize(WINDOW_BYTES));
  const body = session.request({ ...headers, ':method': 'POST' }).end(content);
  const received: IncomingHttpHeaders = {};
  for (const event of ['response', 'trailers']) body.on(event, (more: object) => void Object.assign(received, more));
  await once(body, 'response');
  const checkStatus = (): void => {
    assert.equal(received[':status'], 200);
    if (typeof content === 'string' || received['grpc-status'] === '0') return;
    throw new RpcError(Number(received['grpc-status']), decodeURIComponent(String(received['grpc-message'])));
  };
  return { body, checkStatus, close: () => session.destroy() };
}

export class Digester {
  readonly #hash = createHash('sha1');
  #keys = 0;

  get keys(): number {
    return this.#keys;
  }

  add(key: Uint8Array, value: Uint8Array, modRevision: unknown): void {
    this.#hash
      .update(key)
      .update(` ${String(modRevision)} `)
      .update(value);
    this.#keys++;
  }

  finish(count = this.#keys): RangeDigest {
    return { keys: this.#keys, count, hash: this.#hash.digest('hex') };
  }
}

async function digestProtobuf(chunks: AsyncIterable<Buffer>, digester: Digester): Promise<RangeDigest> {
  const input = new SegmentReader(chunks);
  await input.fill(5);
  const end = 5 + Buffer.from(input.take(5)).readUInt32BE(1);
  let count = 0;
  for (await input.fill(16); input.bufferedBytes > 0; await input.fill(16)) {
    const [tag, number] = [input.takeVarint(), input.takeVarint()];
    if (tag >> 3 === 4) count = number;
    if ((tag & 7) === 0) continue;
    await input.fill(number);
    const bytes = input.take(number);
    if (tag >> 3 !== 2) continue;
    const { key, value, modRevision } = decodeKeyValue(bytes);
    digester.add(key, value, modRevision);
  }
  assert.equal(input.position, end);
  return digester.finish(count);
}

/** Cuts the text at each closing brace, which base64 does not contain. */
async function digestJson(chunks: AsyncIterable<Buffer>, digester: Digester): Promise<RangeDigest> {
  let [pending, last] = ['', ''];
  for await (const chunk of chunks) {
    const [first, ...others] = chunk.toString('latin1').split('}');
    pending += first;
    for (const next of others) {
      [last, pending] = [pending, next];
      const start = last.indexOf('{"key"');
      if (start < 0) continue;
      const kv = JSON.parse(`${last.slice(start)}}`) as Record<'key' | 'value' | 'mod_revision', string>;
      digester.add(Buffer.from(kv.key, 'base64'), Buffer.from(kv.value, 'base64'), kv.mod_revision);
    }
  }
  return digester.finish(Number(/^\], ?"count":"(\d+)"$/.exec(last)?.[1]));
}
