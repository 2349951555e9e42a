import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parseUrlAddress } from '#adapters/config/url-address.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { Listeners } from '#member/frontend/listeners.ts';
import { settle } from '../../../support/until.ts';

const quiet = { debug() {}, info() {}, warn() {}, error() {}, fatal() {} };
let listeners: Listeners;

beforeEach(async () => {
  const config: Pick<ServerConfig, 'listenClientUrls' | 'listenClientHttpUrls' | 'listenMetricsUrls'> = {
    listenClientUrls: [parseUrlAddress('http://127.0.0.1:0')],
    listenClientHttpUrls: [],
    listenMetricsUrls: [],
  };
  listeners = await Listeners.bind(config as ServerConfig, undefined, quiet);
});

afterEach(() => listeners.close());

/** Connects a client that has sent enough for the server to detect its protocol. */
async function client(): Promise<Socket> {
  const socket = connect(listeners.clientPorts[0] ?? 0, '127.0.0.1');
  await once(socket, 'connect');
  socket.write('GET /health HTTP/1.1\r\n\r\n');
  await settle();
  return socket;
}

function open(): Socket[] {
  const accepted: Socket[] = [];
  const sink = { accept: (socket: Socket) => void accepted.push(socket) };
  const sinks = { http1: sink, http2: sink };
  listeners.openToClients({ clients: sinks, http: sinks });
  return accepted;
}

// Regression test: connections to a member that was still starting were reset.
test('a connection reset during startup causes no uncaught exception, and other clients are still served', async () => {
  const uncaught: unknown[] = [];
  const note = (error: unknown): void => void uncaught.push(error);
  process.prependOnceListener('uncaughtException', note);
  const reset = await client();
  const remaining = await client();
  reset.resetAndDestroy();
  await settle();
  process.off('uncaughtException', note);
  expect(uncaught).toEqual([]);
  const accepted = open();
  expect(accepted.map(({ remotePort }) => remotePort)).toEqual([remaining.localPort]);
  for (const socket of accepted) expect(socket.listenerCount('error')).toBe(0);
  remaining.destroy();
});

test('a request that arrives during startup is served once the member is ready', async () => {
  const waiting = await client();
  const accepted = open();
  expect(accepted).toHaveLength(1);
  expect(accepted[0]?.read()?.toString()).toBe('GET /health HTTP/1.1\r\n\r\n');
  waiting.destroy();
});
