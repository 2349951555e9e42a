import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTcpServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { Dialer } from '#adapters/peer/dialer.ts';
import { HttpPeerCalls } from '#adapters/peer/http-peer-calls.ts';
import { NameLookup } from '#adapters/peer/name-lookup.ts';
import { parsePeerAddress } from '#adapters/peer/peer-address.ts';
import { DEFAULT_TIMING } from '#adapters/peer/timing.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { settle } from '../../../support/until.ts';

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

async function listen(server: Server): Promise<number> {
  server.on('connection', (socket: Socket) => cleanups.push(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

/** A dialer whose clock and name server the test controls. */
function manualDialer() {
  const clock = new ManualClock();
  const { promise: lookedUp, resolve } = Promise.withResolvers<() => void>();
  const names = new NameLookup((_name, _options, callback) =>
    resolve(() => callback(null, [{ address: '127.0.0.1', family: 4 }])),
  );
  const dialer = new Dialer({ clock, names, timing: DEFAULT_TIMING });
  const get = (url: string) =>
    dialer.exchange(parsePeerAddress(url)!, { method: 'GET', path: '/', headers: {} }, EMPTY, 5000);
  return { clock, asked: lookedUp, get };
}

test('a slow name server uses up neither the dial timeout nor the response timeout', async () => {
  const port = await listen(createServer((_, response) => response.end('ok')));
  const { clock, asked: lookedUp, get } = manualDialer();
  const response = get(`http://peer.test:${port}`);
  const respond = await lookedUp;
  await settle();
  clock.advance(15_000);
  respond();
  expect((await response).status).toBe(200);
  await expect.poll(() => clock.hasTimers).toBe(false);
});

test('a name server that never responds fails the dial, with the name in the error', async () => {
  const { clock, asked: lookedUp, get } = manualDialer();
  const response = get('http://peer.test:1');
  await lookedUp;
  await settle();
  clock.advance(DEFAULT_TIMING.lookupMs);
  await expect(response).rejects.toThrow('no address for peer.test after 30000 ms');
});

test('the TLS handshake has a timeout of its own', async () => {
  const { promise: hello, resolve } = Promise.withResolvers<unknown>();
  const port = await listen(createTcpServer((socket) => socket.once('data', resolve)));
  const { clock, get } = manualDialer();
  const response = get(`https://127.0.0.1:${port}`);
  await hello;
  clock.advance(DEFAULT_TIMING.handshakeMs);
  await expect(response).rejects.toThrow('no TLS handshake after 10000 ms');
});

/** Peer calls with a pool of four idle connections, on which the peer no longer responds. */
async function silentPool() {
  const seen = { connections: 0, unanswered: 0 };
  const silent = new Set<Socket>();
  const server = createServer(({ socket }, response) => {
    if (silent.has(socket)) seen.unanswered++;
    else response.end('{"etcdserver":"3.7.0","etcdcluster":"3.7.0"}');
    silent.add(socket);
  }).on('connection', () => seen.connections++);
  const url = `http://127.0.0.1:${await listen(server)}`;
  const clock = new ManualClock();
  const calls = new HttpPeerCalls({ clock, clusterId: undefined });
  cleanups.push(() => calls.close());
  await Promise.all(Array.from({ length: 4 }, () => calls.versions([url])));
  await expect.poll(() => clock.hasTimers).toBe(false);
  return { url, clock, calls, seen };
}

test('one timeout discards all idle connections to a peer that has vanished', async () => {
  const { url, clock, calls, seen } = await silentPool();
  const lost = calls.versions([url]);
  await expect.poll(() => seen.unanswered).toBe(1);
  clock.advance(DEFAULT_TIMING.responseMs);
  await expect(lost).rejects.toThrow('no answer');
  const next = calls.versions([url]);
  await expect.poll(() => seen).toEqual({ connections: 5, unanswered: 1 });
  await next;
});

test('closing ends a call in flight, which is neither repeated nor sent to the next URL', async () => {
  const { url, calls, seen } = await silentPool();
  const call = calls.versions([url, url]);
  await expect.poll(() => seen.unanswered).toBe(1);
  calls.close();
  await expect(call).rejects.toThrow('no member answered');
  expect(seen.connections).toBe(4);
});
