import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer, Server } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { ClientListener } from '#adapters/rpc/client-listener.ts';
import type { ConnectionSink } from '#adapters/rpc/connection.ts';
import { freePort } from '../../../support/free-port.ts';
import { lacks, LINUX } from '../../../support/needs.ts';

const HOST = '127.0.0.1';

async function open(port: number, reusePort: boolean, http1?: ConnectionSink): Promise<ClientListener> {
  const listener = await ClientListener.open({
    address: { host: HOST, port },
    http1,
    http2: undefined,
    logger: silentLogger,
    reusePort,
  });
  onTestFinished(() => listener.close());
  return listener;
}

/** Blocks this thread, so that all connections wait in the kernel, each with its first bytes. */
function connectMeanwhile(port: number, count: number): void {
  const script = `for (let i = 0; i < ${count}; i++) { const s = net.connect(${port}, '${HOST}'); s.end('GET ', () => s.destroy()); }`;
  execFileSync(process.execPath, ['--eval', script]);
}

test('two listeners share an address only if both set reusePort', async () => {
  const first = await open(0, true);
  const second = await open(first.port, true);
  expect(second.port).toBe(first.port);
  await expect(open(first.port, false)).rejects.toThrow('EADDRINUSE');
});

test('a port is in use until its listener closes, for another listener and for any other server', async () => {
  const port = await freePort();
  const first = await open(port, false);
  await expect(open(port, false)).rejects.toThrow('EADDRINUSE');
  await expect(once(createServer().listen(port, HOST), 'listening')).rejects.toThrow('EADDRINUSE');
  first.close();
  const other = createServer().listen(port, HOST);
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  await expect(open(port, false)).rejects.toThrow('EADDRINUSE');
});

test.skipIf(lacks(LINUX))('of two members that both found a port free, only one listens on it', async () => {
  const port = await freePort();
  // The other member has proved the port free, and has not opened its shared sockets yet.
  const lock = createServer().listen(`\0quorate-listen-${HOST}-${port}`);
  onTestFinished(() => void lock.close());
  await open(port, false);
  await expect(open(port, true)).rejects.toThrow('EADDRINUSE');
});

test('no socket stops listening during the start, which would reset the first clients', async () => {
  const port = await freePort();
  const listen = vi.spyOn(Server.prototype, 'listen');
  onTestFinished(() => listen.mockRestore());
  await open(port, false);
  const onPort = listen.mock.contexts.filter((_, call) => 'port' in Object(listen.mock.calls[call]?.[0]));
  expect(new Set(onPort.map((server) => (server as Server).listening))).toEqual(new Set([true]));
});

test('a listener on all addresses finds a port in use on one of them, and the reverse', async () => {
  const port = await freePort();
  const options = { address: { port }, http1: undefined, http2: undefined, logger: silentLogger };
  const onAll = await ClientListener.open(options);
  await expect(open(port, false)).rejects.toThrow('EADDRINUSE');
  onAll.close();
  await open(port, false);
  await expect(ClientListener.open(options)).rejects.toThrow('EADDRINUSE');
});

test.skipIf(lacks(LINUX))('a listener accepts many waiting connections per event-loop iteration', async () => {
  const connections = 320;
  let accepted = 0;
  const { port } = await open(0, false, {
    accept: (socket) => {
      accepted++;
      socket.destroy();
    },
  });
  connectMeanwhile(port, connections);
  for (let iteration = 0; iteration < connections / 4; iteration++) await setImmediate();
  expect(accepted).toBe(connections);
});
