/** What gateway calls keep in memory. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { queryObjects } from 'node:v8';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { JsonGateway } from '#adapters/http/gateway/gateway.ts';
import type { GatewayTransportCall } from '#adapters/http/gateway/ports.ts';
import { WebSocketGateway } from '#adapters/http/gateway/web-socket.ts';
import { piecesOf, type HttpResponse } from '#adapters/http/http-message.ts';
import { encodeEvent, encodeKeyValue } from '#core/gen/mvccpb.ts';
import { encodeRangeResponse, encodeWatchResponse } from '#core/gen/rpc.ts';
import { MemoryBudget } from '#server/callers/memory-budget.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const MIB = 1024 ** 2;
const nextIteration = (): Promise<void> => new Promise(setImmediate);

function rig(callsMax: number, isMultiplexed = false, hasLength = true, poolBytes = 16 * MIB) {
  const clock = new ManualClock();
  const budget = new MemoryBudget(clock, 4 * MIB, undefined, poolBytes);
  const calls: GatewayTransportCall[] = [];
  const open = (_: string, call: GatewayTransportCall) => {
    calls.push(call);
    return { message() {}, halfClosed() {}, reset() {}, drained() {} };
  };
  const gateway = new JsonGateway({ maxReceiveBytes: 2 * MIB, open }, budget, callsMax);
  const put = (valueChars: number, path = '/v3/kv/put'): Promise<HttpResponse> => {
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
      isMultiplexed,
      header: (name) => (hasLength && name === 'content-length' ? String(json.length) : undefined),
      body: body(),
      signal: new AbortController().signal,
      abort: () => {},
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
  return { clock, budget, gateway, put, next };
}

function rangeOf(valueBytes: number) {
  const encoded = encodeRangeResponse({ kvs: [encodeKeyValue({ value: new Uint8Array(valueBytes) })] });
  return { segments: [encoded], length: encoded.length, isOwn: true };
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

test('large bodies wait for memory, and are counted until their response', async () => {
  const { budget, put, next } = rig(100);
  const responses = Array.from({ length: 10 }, () => put(MIB));
  for (const _ of responses) {
    const call = await next();
    expect(budget.pendingBytes).toBeGreaterThan(MIB);
    expect(budget.total).toBeLessThan(8 * MIB);
    call.sendUnary(new Uint8Array());
  }
  expect((await Promise.all(responses)).map(({ status }) => status)).toEqual(responses.map(() => 200));
  expect([budget.total, budget.pendingBytes]).toEqual([0, 0]);
});

test('on HTTP/2, where waiting saves no memory, large bodies are refused at the ceiling', async () => {
  const { budget, put } = rig(100, true);
  const responses = Array.from({ length: 10 }, () => put(MIB));
  await nextIteration();
  expect(budget.requests.waitingBytes).toBe(0);
  expect((await responses[9])?.body).toContain('too many requests');
  expect(budget.total).toBeLessThanOrEqual(budget.ceilingBytes);
});

test('on HTTP/2, a body of unknown length reserves only what has arrived', async () => {
  const { budget, put, next } = rig(100, true, false);
  const responses = Array.from({ length: 10 }, () => put(200_000));
  await nextIteration();
  expect(budget.refusals.count('pending-requests')).toBe(0);
  for (const _ of responses) (await next()).sendUnary(new Uint8Array());
  await Promise.all(responses);
  expect(budget.total).toBe(0);
});

test('unread responses use up the reserve for modest reads', async () => {
  const { budget, put, next } = rig(100);
  const response = put(4, '/v3/kv/range');
  (await next()).sendUnary(rangeOf(MIB));
  const { body } = await response;
  budget.changed(4.5 * MIB);
  expect(budget.admitsModestRead).toBe(false);
  for await (const _ of body) await nextIteration();
  expect(budget.admitsModestRead).toBe(true);
});

test('calls that share a large response print it a few at a time', async () => {
  const { budget, put, next } = rig(100);
  const message = encodeRangeResponse({ kvs: [encodeKeyValue({ value: new Uint8Array(MIB) })] });
  const responses = Array.from({ length: 10 }, () => put(4, '/v3/kv/range'));
  for (const _ of responses) (await next()).sendUnary(message);
  let [unread, unreadMax] = [0, 0];
  const read = async (response: Promise<HttpResponse>): Promise<void> => {
    const { body } = await response;
    unreadMax = Math.max(unreadMax, ++unread);
    for await (const _ of body) await nextIteration();
    unread--;
  };
  await Promise.all(responses.map(read));
  expect(unreadMax).toBeLessThan(5);
  expect(budget.total).toBe(0);
});

test.each([true, false])(
  'a shared response is counted once, and its stalled readers are evicted (isOwn: %s)',
  async (isOwn) => {
    const { budget, clock, put, next } = rig(100);
    const message = { ...rangeOf(MIB), isOwn };
    const responses = Array.from({ length: 40 }, () => put(4, '/v3/kv/range'));
    for (const _ of responses) (await next()).sendUnary(message);
    await responses[2];
    expect(budget.total).toBeLessThan(8 * MIB);
    clock.advance(3000);
    expect(budget.refusals.count('memory')).toBeGreaterThan(0);
    for (const response of responses) for await (const _ of (await response).body) await nextIteration();
    expect(budget.total).toBe(0);
  },
);

test('a response is counted until a WebSocket client has read it, and arrives as one message', async () => {
  const { budget, gateway, next } = rig(1, false, true, Infinity);
  const sockets = new WebSocketGateway(gateway, budget);
  const server = createServer().listen(0, '127.0.0.1');
  server.on('upgrade', (message, socket, head) => sockets.accept(message, socket as Socket, head));
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/v3/kv/range`);
  onTestFinished(() => {
    client.terminate();
    server.close();
  });
  let heldBytes = 0;
  client.on('upgrade', ({ socket }) => client.on('open', () => socket.once('data', () => (heldBytes = budget.total))));
  await once(client, 'open');
  client.send('{}');
  (await next()).sendUnary(rangeOf(24 * MIB));
  const [message] = await once(client, 'message');
  expect(heldBytes).toBeGreaterThan(16 * MIB);
  expect(JSON.parse(String(message)).kvs[0].value.length).toBe(32 * MIB);
  await expect.poll(() => budget.total).toBe(0);
});

test.each(['/v3/kv/range', '/v3/kv/txn'])(
  'a read through %s is refused if it does not fit into the memory as JSON',
  async (path) => {
    const { put, next } = rig(1);
    const response = put(4, path);
    (await next()).sendUnary({ segments: [new Uint8Array(5 * MIB)], length: 5 * MIB, isOwn: true });
    expect(await response).toMatchObject({ status: 429, body: expect.stringContaining('does not fit') });
  },
);

test('a watch ends with an error if a revision does not fit into the memory as JSON', async () => {
  const { put, next } = rig(1);
  const response = put(4, '/v3/watch');
  (await next()).sendMessage(new Uint8Array(5 * MIB));
  const lines = [];
  for await (const line of (await response).body) lines.push(line);
  expect(lines).toEqual([expect.stringMatching(/^{"error":{"code":8,.*does not fit/)]);
});

test.each(['/v3/watch', '/v3/kv/range'])(
  'a client of %s is evicted only once it stops reading a large value',
  async (path) => {
    const { clock, budget, put, next } = rig(1);
    const kv = encodeKeyValue({ value: new Uint8Array(4 * MIB) });
    const response = put(4, path);
    const call = await next();
    if (path === '/v3/watch') call.sendMessage(encodeWatchResponse({ events: [encodeEvent({ kv })] }));
    else call.sendUnary(encodeRangeResponse({ kvs: [kv] }));
    const { body, onProgress } = await response;
    const part = await (body as AsyncGenerator<string, string>).next();
    budget.addWaiters(() => ['another']);
    const pieces = piecesOf(Buffer.from(part.value), onProgress);
    for (let i = 0; i < 40; i++) {
      pieces.next();
      clock.advance(250);
    }
    expect([budget.isFull, budget.refusals.count('memory')]).toEqual([true, 0]);
    clock.advance(2250);
    expect(budget.refusals.count('memory')).toBe(1);
  },
);
