/** An aborted discovery ends its calls and retries. */
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { GrpcRegistryClient } from '#adapters/discovery/grpc-registry-client.ts';
import { joinThroughRegistry } from '#adapters/discovery/registry.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const HOUR_MS = 3_600_000;

test.each<[string, () => Server, string]>([
  ['the connection', () => createServer((socket) => void socket.resume()), 'connection'],
  ['a response', () => createHttp2Server(), 'stream'],
])('an abort ends the wait for %s, and the client does not connect again', async (_name, silentServer, event) => {
  const server = silentServer().listen(0, '127.0.0.1');
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  await once(server, 'listening');
  const client = new GrpcRegistryClient({
    endpoints: [`127.0.0.1:${(server.address() as AddressInfo).port}`],
    dialTimeoutMs: HOUR_MS,
    requestTimeoutMs: HOUR_MS,
    keepaliveTimeMs: HOUR_MS,
    keepaliveTimeoutMs: HOUR_MS,
    security: { insecureTransport: true, skipVerify: false, cert: '', key: '', authorities: '' },
    user: '',
    password: '',
  });
  const [clock, aborter] = [new ManualClock(), new AbortController()];
  const deps = { client, clock, logger: silentLogger, signal: aborter.signal };
  const joining = joinThroughRegistry({ token: 'token', id: 1n, entry: 'a=http://a:2380' }, deps);
  await once(server, event);
  aborter.abort(new Error('cancelled'));
  await expect(joining).rejects.toThrow('cancelled');
  client.close();
  // grpc-js cannot end a handshake. Its socket does not keep the process alive, and stays until the server closes it.
  if (event === 'connection') sockets[0]?.destroy();
  await expect.poll(() => sockets.every(({ destroyed }) => destroyed)).toBe(true);
  await sleep(100);
  expect([sockets.length, clock.hasTimers]).toEqual([1, false]);
});
