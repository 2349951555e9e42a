import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Link } from '../../../bench/servers/link.ts';
import { freePort } from '../../support/free-port.ts';
import { lacks, LINUX, program } from '../../support/needs.ts';

const ROUND_TRIP_MS = 10;
const TICK_MS = 0.67;

describe.skipIf(lacks(LINUX, program('cc')))("the benchmark's link", () => {
  const echo = createServer((socket) => socket.on('error', () => {}).pipe(socket));
  let [toEcho, toNothing, dir] = [0, 0, ''];
  let link: Link | undefined;

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'bench-link-'));
    const targetPort = await freePort();
    await once(echo.listen(targetPort, '127.0.0.1'), 'listening');
    [toEcho, toNothing] = [await freePort(), await freePort()];
    link = await Link.open(dir, ROUND_TRIP_MS, [
      { listenPort: toEcho, targetPort },
      { listenPort: toNothing, targetPort: await freePort() },
    ]);
  });

  afterAll(() => {
    link?.close();
    echo.close();
    rmSync(dir, { recursive: true, force: true });
  });

  test('delays every round trip, and passes the end of a connection on', async () => {
    const socket = connect(toEcho, '127.0.0.1');
    const [far] = (await once(echo, 'connection')) as [Socket];
    for (let i = 0; i < 3; i++) {
      const startMs = performance.now();
      socket.write('x');
      await once(socket, 'data');
      expect(performance.now() - startMs).toBeGreaterThanOrEqual(ROUND_TRIP_MS - 2 * TICK_MS);
    }
    socket.destroy();
    await once(far, 'close');
  });

  test('carries more bytes than it can hold, unchanged', async () => {
    const sent = randomBytes(4_000_000);
    const socket = connect(toEcho, '127.0.0.1');
    socket.write(sent);
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes >= sent.length) break;
    }
    expect(Buffer.concat(chunks).equals(sent)).toBe(true);
  });

  test('closes a connection whose target does not listen', async () => {
    expect(await connect(toNothing, '127.0.0.1').toArray()).toEqual([]);
  });
});
