import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { ExchangeMemory } from '#adapters/http/exchange-memory.ts';
import { WebSocketInput } from '#adapters/http/gateway/web-socket-input.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';

test('large messages wait for their memory, then arrive in order and return it', async () => {
  const pool = new MemoryPool(new NodeClock(), 100_000_000);
  const others = pool.requests.charge(pool.spareBytes);
  const held = new ExchangeMemory(pool, { abort() {} });
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const accepted = new Promise<WebSocketInput>((resolve) => {
    server.on('connection', (peer, { socket }) => resolve(new WebSocketInput(peer, socket, held, 4_000_000)));
  });
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => server.close());
  await once(client, 'open');
  const sizes = [3_000_000, 10, 20, 30, 70_000, 2_000_000];
  for (const size of sizes) client.send(Buffer.alloc(size));
  client.close();

  await expect.poll(() => held.isWaiting).toBe(true);
  expect(held.bufferBytes).toBeLessThan(200_000);
  others.release();
  const lengths: number[] = [];
  for await (const part of await accepted) lengths.push(part.length);
  expect(lengths).toEqual(sizes.flatMap((size) => [size, 1]));
  expect(pool.usedBytes).toBeLessThan(100);
});
