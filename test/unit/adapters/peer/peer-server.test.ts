import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { AssertionError } from '#core/base/assert.ts';
import { PeerServer } from '#adapters/peer/peer-server.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { http } from '../../../support/http.ts';
import { NEVER_MS } from './support/node.ts';

describe('an exception in a peer route', () => {
  const unhandled: unknown[] = [];
  const note = (reason: unknown): void => void unhandled.push(reason);
  let listeners: NodeJS.UnhandledRejectionListener[] = [];

  /** An unhandled rejection would end the test process. */
  beforeEach(() => {
    unhandled.length = 0;
    listeners = process.listeners('unhandledRejection');
    process.removeAllListeners('unhandledRejection');
    process.on('unhandledRejection', note);
  });

  afterEach(() => {
    process.removeAllListeners('unhandledRejection');
    for (const listener of listeners) process.on('unhandledRejection', listener);
  });

  /** The response to a request whose route throws this error. */
  async function responseTo(problem: Error): Promise<string> {
    async function failing(): Promise<boolean> {
      await Promise.resolve();
      throw problem;
    }
    const server = new PeerServer({
      urls: ['http://127.0.0.1:0'],
      tls: undefined,
      clock: new NodeClock(),
      logger: silentLogger,
    });
    await server.listen();
    server.serve([failing]);
    try {
      const response = await fetch(`http://127.0.0.1:${server.ports[0]}/raft`, { method: 'POST', body: 'x' });
      await new Promise((resolve) => setImmediate(resolve));
      return `${response.status} ${(await response.text()).trim()}`;
    } finally {
      await server.close(0);
    }
  }

  test('yields status 500, and does not end the process', async () => {
    expect(await responseTo(new Error('the disk is full'))).toContain('500');
    expect(unhandled).toEqual([]);
  });

  test('yields status 500 and an unhandled rejection, which ends the process, if it is a failed assertion', async () => {
    const broken = new AssertionError('a committed entry conflicts with the leader');
    expect(await responseTo(broken)).toContain('500');
    expect(unhandled).toEqual([broken]);
  });
});

test('close() completes a pending response, and then waits neither for its connection nor for a silent one', async () => {
  const urls = ['http://127.0.0.1:0'];
  const server = new PeerServer({ urls, tls: undefined, clock: new NodeClock(), logger: silentLogger });
  await server.listen();
  const closed = Promise.withResolvers<void>();
  server.serve([
    async (_path, _request, response) => {
      closed.resolve(server.close(NEVER_MS));
      await new Promise((resolve) => setImmediate(resolve));
      response.end('late');
      return true;
    },
  ]);
  const silent = connect(server.ports[0]!, '127.0.0.1');
  await once(silent, 'connect');
  const pending = connect(server.ports[0]!, '127.0.0.1');
  pending.write('GET /raft/probing HTTP/1.1\r\nHost: peer\r\n\r\n');
  expect(await Promise.all([text(silent), text(pending)])).toEqual(['', expect.stringMatching(/late$/)]);
  await closed.promise;
});

test('the peer port serves members and programs, but no web page', async () => {
  const server = new PeerServer({
    urls: ['http://127.0.0.1:0'],
    tls: undefined,
    clock: new NodeClock(),
    logger: silentLogger,
  });
  await server.listen();
  onTestFinished(() => server.close(0));
  server.serve([]);
  const statusWith = async (headers: Record<string, string>): Promise<number> =>
    (await http(`http://127.0.0.1:${server.ports[0]}/raft`, { headers })).status;
  expect(await statusWith({ host: 'member.example:2380' })).toBe(404);
  expect(await statusWith({ 'accept-language': '*' })).toBe(404);
  expect(await statusWith({ origin: 'https://site.example' })).toBe(403);
  expect(await statusWith({ host: 'site.example:2380', 'accept-language': 'en' })).toBe(403);
});
