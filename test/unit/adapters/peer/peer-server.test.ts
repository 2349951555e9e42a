import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { AssertionError } from '#core/base/assert.ts';
import { PeerServer } from '#adapters/peer/peer-server.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger } from '#core/ports/logger.ts';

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
