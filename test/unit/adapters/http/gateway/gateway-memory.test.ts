/** What gateway calls keep in memory. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { queryObjects } from 'node:v8';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { JsonGateway } from '#adapters/http/gateway/gateway.ts';
import type { GatewayTransportCall } from '#adapters/http/gateway/ports.ts';
import { WebSocketGateway } from '#adapters/http/gateway/web-socket.ts';
import { textsOf, type BodyPart, type HttpRequest, type HttpResponse } from '#adapters/http/http-message.ts';
import { FramedBlock, GAP_BYTES, PAYLOAD_BYTES } from '#core/base/framed-block.ts';
import { shareAmong } from '#core/base/shared-memory.ts';
import { encodeEvent, encodeKeyValue } from '#core/gen/mvccpb.ts';
import { encodePutResponse, encodeRangeResponse, encodeWatchResponse } from '#core/gen/rpc.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const MIB = 1024 ** 2;
const nextIteration = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

function rig(callsMax: number, hasLength = true, poolBytes = 16 * MIB) {
  const clock = new ManualClock();
  const pool = new MemoryPool(clock, poolBytes);
  const calls: GatewayTransportCall[] = [];
  const open = (_: string, call: GatewayTransportCall) => {
    calls.push(call);
    return { message() {}, halfClosed() {}, reset() {}, drained() {} };
  };
  const gateway = new JsonGateway({ maxReceiveBytes: 2 * MIB, open }, pool, callsMax, new TimeBudget());
  const put = (valueChars: number, path = '/v3/kv/put', client: Partial<HttpRequest> = {}): Promise<HttpResponse> => {
    const json = Buffer.from(`{"value":"${'A'.repeat(valueChars)}"}`);
    async function* body(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < json.length; at += 65_536) yield json.subarray(at, at + 65_536);
    }
    return gateway.handle({
      method: 'POST',
      path,
      query: new URLSearchParams(),
      search: '',
      isTls: false,
      header: (name) => (hasLength && name === 'content-length' ? String(json.length) : undefined),
      body: body(),
      signal: new AbortController().signal,
      abort: () => {},
      ...client,
    });
  };
  /** Resolves to the next call that the gateway has opened. */
  const next = async (): Promise<GatewayTransportCall> => {
    for (; ; await nextIteration()) {
      const call = calls.shift();
      if (call !== undefined) return call;
      clock.advance(5);
    }
  };
  return { clock, pool, gateway, put, next };
}

function rangeOf(valueBytes: number) {
  const encoded = encodeRangeResponse({ kvs: [encodeKeyValue({ value: new Uint8Array(valueBytes) })] });
  return { segments: [encoded] };
}

test('a call that has waited for a slot leaves no abort signal behind', async () => {
  const { put, next } = rig(1);
  const count = (): number => queryObjects(AbortSignal, { format: 'count' });
  const before = count();
  const responses = Array.from({ length: 100 }, () => put(4));
  for (const _ of responses) (await next()).sendUnary(new Uint8Array());
  await Promise.all(responses);
  await nextIteration();
  expect(count() - before).toBeLessThan(10);
});

test.each([true, false])(
  'large bodies wait for memory, and are counted until their response (with a length: %s)',
  async (hasLength) => {
    const { pool, put, next } = rig(100, hasLength);
    const responses = Array.from({ length: 10 }, () => put(MIB));
    for (const _ of responses) {
      const call = await next();
      expect(pool.requests.usedBytes).toBeGreaterThan(MIB);
      expect(pool.usedBytes).toBeLessThan(12 * MIB);
      call.sendUnary(new Uint8Array());
    }
    expect((await Promise.all(responses)).map(({ status }) => status)).toEqual(responses.map(() => 200));
    expect([pool.usedBytes, pool.evictor.holders]).toEqual([0, 0]);
  },
);

test('bodies are refused once the waiting ones fill the memory for calls', async () => {
  const { pool, put } = rig(1000);
  const responses = Array.from({ length: 200 }, () => put(200_000));
  expect((await responses.at(-1))?.body).toContain('too many requests');
  expect(pool.usedBytes).toBeLessThan(pool.sizeBytes);
});

test("a call holds its memory under its client's connection, and is evicted under its address", async () => {
  const { clock, pool, put, next } = rig(100);
  const client = { connectionId: Symbol(), remote: '192.0.2.7:4000' };
  const record = vi.spyOn(pool.refusals, 'record');
  const response = put(MIB, '/v3/kv/put', client);
  const call = await next();
  expect(call.peer).toMatchObject({ address: client.remote, connection: client.connectionId });
  expect(pool.requests.bytesOf(client.connectionId)).toBeGreaterThan(MIB);
  call.sendUnary(encodePutResponse({ prevKv: encodeKeyValue({ value: new Uint8Array(24 * MIB) }) }));
  await response;
  clock.advance(1000);
  expect(record.mock.calls).toMatchObject([['memory', { remote: client.remote }]]);
});

test('a read that its client aborts returns its memory', async () => {
  const { pool, put, next } = rig(100);
  const gone = new AbortController();
  const response = put(4, '/v3/kv/range', { signal: gone.signal });
  (await next()).sendUnary(rangeOf(MIB));
  await response;
  expect(pool.usedBytes).toBeGreaterThan(MIB);
  gone.abort();
  expect(pool.usedBytes).toBe(0);
});

test('calls that share a large response each need only a window to print it', async () => {
  const { pool, put, next } = rig(100);
  const message = rangeOf(MIB);
  const responses = Array.from({ length: 20 }, () => put(4, '/v3/kv/range'));
  for (const _ of responses) (await next()).sendUnary(message);
  let peakBytes = 0;
  const read = async (response: Promise<HttpResponse>): Promise<void> => {
    for await (const _ of (await response).body) peakBytes = Math.max(peakBytes, pool.usedBytes);
  };
  await Promise.all(responses.map(read));
  expect([Math.ceil(peakBytes / MIB), pool.usedBytes]).toEqual([3, 0]);
});

/** The same message as a reader thread sends it. */
function inBlock([encoded]: Uint8Array[]): Uint8Array[] {
  const { length } = encoded!;
  const { segments } = new FramedBlock(new Uint8Array(length + Math.ceil(length / PAYLOAD_BYTES) * GAP_BYTES));
  for (const [at, segment] of segments.entries())
    segment.set(encoded!.subarray(at * PAYLOAD_BYTES, (at + 1) * PAYLOAD_BYTES));
  return segments;
}

test.each([
  { form: 'one segment', isOwn: true, segments: rangeOf(300_000).segments },
  { form: 'a block', isOwn: true, segments: inBlock(rangeOf(300_000).segments) },
  { form: 'one segment', isOwn: false, segments: rangeOf(300_000).segments },
])('the last call that prints $form frees it if it is owned: $isOwn', async ({ isOwn, segments }) => {
  const { put, next } = rig(2);
  const responses = [put(4, '/v3/kv/range'), put(4, '/v3/kv/range')];
  shareAmong(segments[0]!, responses.length);
  for (const _ of responses) (await next()).sendUnary({ segments, isOwn });
  const isFreed = [];
  for (const response of responses) {
    let json = '';
    for await (const text of textsOf((await response).body as AsyncIterable<BodyPart>)) json += text;
    expect(JSON.parse(json).kvs[0].value).toBe('A'.repeat(400_000));
    isFreed.push(segments[0]!.length === 0);
  }
  expect(isFreed).toEqual([false, isOwn]);
});

test('a response is counted until a WebSocket client has read it, and arrives as one message', async () => {
  const { pool, gateway, next } = rig(1, true, 1024 * MIB);
  const sockets = new WebSocketGateway(gateway, pool);
  const server = createServer().listen(0, '127.0.0.1');
  server.on('upgrade', (message, socket, head) => sockets.accept(message, socket as Socket, head));
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/v3/kv/range`);
  onTestFinished(() => {
    client.terminate();
    server.close();
  });
  let heldBytes = 0;
  client.on('upgrade', ({ socket }) =>
    client.on('open', () => socket.once('data', () => (heldBytes = pool.usedBytes))),
  );
  await once(client, 'open');
  client.send('{}');
  (await next()).sendUnary(rangeOf(24 * MIB));
  const [message] = await once(client, 'message');
  expect(heldBytes).toBeGreaterThan(16 * MIB);
  expect(JSON.parse(String(message)).kvs[0].value.length).toBe(32 * MIB);
  await expect.poll(() => pool.usedBytes).toBe(0);
});

test('a long line of a watch is one part, and needs no memory for its JSON', async () => {
  const { pool, put, next } = rig(1);
  const response = put(4, '/v3/watch');
  const call = await next();
  call.sendMessage(
    encodeWatchResponse({ events: [encodeEvent({ kv: encodeKeyValue({ value: new Uint8Array(9 * MIB) }) })] }),
  );
  call.sendStatus(0, '');
  const lengths = [];
  for await (const { byteLength, texts } of (await response).body as AsyncIterable<Exclude<BodyPart, string>>) {
    expect(pool.usedBytes).toBeLessThan(10 * MIB);
    let line = '';
    for await (const text of texts) line += text;
    lengths.push(byteLength - line.length, JSON.parse(line).result.events[0].kv.value.length);
  }
  expect([lengths, pool.usedBytes]).toEqual([[0, 12 * MIB], 0]);
});

test.each(['/v3/watch', '/v3/kv/range'])(
  'a client of %s is evicted only once it stops reading a large value',
  async (path) => {
    const { clock, pool, put, next } = rig(1);
    const kv = encodeKeyValue({ value: new Uint8Array(4 * MIB) });
    const response = put(4, path);
    const call = await next();
    if (path === '/v3/watch') call.sendMessage(encodeWatchResponse({ events: [encodeEvent({ kv })] }));
    else call.sendUnary(encodeRangeResponse({ kvs: [kv] }));
    const { body, onProgress } = await response;
    const texts = textsOf(body as AsyncIterable<BodyPart>);
    const lane = path === '/v3/watch' ? pool.events : pool.longReads;
    lane.enqueue(8 * MIB, { connection: 'another', cancelled: false }, () => {});
    for (let i = 0; i < 40; i++) {
      onProgress?.((await texts.next()).value.length);
      clock.advance(250);
    }
    expect(pool.refusals.count('memory')).toBe(0);
    clock.advance(2250);
    expect(pool.refusals.count('memory')).toBe(1);
  },
);

test('a chunk that the client has not read counts in its own lane', async () => {
  const { pool, put, next } = rig(1);
  const response = put(0, '/v3/kv/range');
  (await next()).sendChunk(rangeOf(500_000));
  await response;
  expect([pool.chunks.usedBytes > 500_000, pool.reads.usedBytes]).toEqual([true, 0]);
});

test('a crowd of long responses shares one time slice per event-loop iteration', async () => {
  const { put, next } = rig(100, true, 1024 * MIB);
  const responses = Array.from({ length: 100 }, () => put(0, '/v3/kv/range'));
  for (const _ of responses) (await next()).sendUnary(rangeOf(100_000));
  let [pieces, ended] = [0, 0];
  // Each piece takes a millisecond.
  const startMs = performance.now();
  const now = vi.spyOn(performance, 'now').mockImplementation(() => startMs + pieces);
  onTestFinished(() => now.mockRestore());
  const read = async ({ body }: HttpResponse): Promise<void> => {
    for await (const _ of textsOf(body as AsyncIterable<BodyPart>)) pieces++;
    ended++;
  };
  for (const response of await Promise.all(responses)) void read(response);
  await nextIteration();
  while (ended < responses.length) {
    const before = pieces;
    await nextIteration();
    expect(pieces - before).toBeLessThan(15);
  }
  expect(pieces).toBeGreaterThan(500);
});
