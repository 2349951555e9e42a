import { once } from 'node:events';
import {
  constants,
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { CallError, Client } from '../../../bench/load/client.ts';
import { runClosedLoop } from '../../../bench/load/closed-loop.ts';
import { grpcFrame } from '../../../bench/load/grpc-frame.ts';

type Handler = (stream: ServerHttp2Stream, body: Buffer, path: string, headers: IncomingHttpHeaders) => void;

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/** A node:http2 server that passes each complete request body to `handler`. */
async function serve(handler: Handler): Promise<number> {
  const server: Http2Server = createServer();
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('error', () => {});
    stream.on('end', () => handler(stream, Buffer.concat(chunks), headers[':path'] ?? '', headers));
  });
  server.on('session', (session) => cleanups.push(() => session.destroy()));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

async function open(port: number, deadlineMs?: number): Promise<Client> {
  const client = await Client.open(port, 'large', deadlineMs);
  cleanups.push(() => client.close());
  return client;
}

/** Responds with one DATA frame per chunk, followed by trailers. */
function respond(stream: ServerHttp2Stream, status: string, ...chunks: readonly Uint8Array[]): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status, 'grpc-message': '' }));
  for (const chunk of chunks) stream.write(chunk);
  stream.end();
}

const echo = (stream: ServerHttp2Stream, body: Buffer): void => respond(stream, '0', body);

describe("a call of the benchmark's gRPC client", () => {
  test('sends its message and gets the response, repeatedly on one connection', async () => {
    const paths: string[] = [];
    const client = await open(
      await serve((stream, body, path) => {
        paths.push(path);
        echo(stream, body);
      }),
    );
    for (let i = 0; i < 5; i++) {
      for (const path of ['/a/B', '/a/C']) {
        expect(await client.unary(path, Buffer.from(`${path} ${i}`))).toEqual(
          new Uint8Array(Buffer.from(`${path} ${i}`)),
        );
      }
    }
    expect(paths).toEqual(Array.from({ length: 5 }, () => ['/a/B', '/a/C']).flat());
  });

  test('reassembles a message that is split across frames', async () => {
    const message = Buffer.from('the quick brown fox jumps over the lazy dog');
    const frame = Buffer.from(grpcFrame(message));
    for (const size of [1, 2, 4, 5, 6, frame.length - 1, frame.length]) {
      const client = await open(
        await serve((stream) => {
          const fragments = [];
          for (let at = 0; at < frame.length; at += size) fragments.push(frame.subarray(at, at + size));
          respond(stream, '0', ...fragments);
        }),
      );
      expect(Buffer.from(await client.unary('/a/B', new Uint8Array(0))).toString()).toBe(message.toString());
    }
  });

  test('reads several messages from one frame, including empty ones', async () => {
    const messages = [Buffer.alloc(3, 1), Buffer.alloc(0), Buffer.alloc(10, 2)];
    const client = await open(
      await serve((stream) => respond(stream, '0', Buffer.concat(messages.map((message) => grpcFrame(message))))),
    );
    expect(await client.drain('/a/B', new Uint8Array(0))).toEqual({ messages: 3, bytes: 13 });
  });

  test('sends bodies larger than the flow control window, many at once, each complete', async () => {
    const client = await open(await serve(echo));
    const bodies = Array.from({ length: 12 }, (_, i) => Buffer.alloc(100_000 + i, i));
    const responses = await Promise.all(bodies.map((body) => client.unary('/a/B', body)));
    for (const [i, body] of bodies.entries()) expect(Buffer.compare(responses[i] as Uint8Array, body)).toBe(0);
  });

  test('with the flow control of grpc-go, starts with 64 kB windows and grows them for a large response', async () => {
    const windows: number[] = [];
    const port = await serve((stream) => {
      windows.push(stream.session?.remoteSettings.initialWindowSize ?? 0);
      respond(stream, '0', grpcFrame(new Uint8Array(3e6)));
    });
    const client = await Client.open(port, 'grpc-go');
    cleanups.push(() => client.close());
    for (let i = 0; i < 2; i++)
      expect(await client.drain('/a/B', new Uint8Array(0))).toEqual({ messages: 1, bytes: 3e6 });
    expect(windows[0]).toBe(65_535);
    expect(windows[1]).toBeGreaterThan(65_535);
  });

  test.for(Array.from({ length: 16 }, (_, i) => String(i + 1)))('fails with grpc-status %s', async (status) => {
    const client = await open(await serve((stream) => respond(stream, status)));
    const error: unknown = await client.unary('/a/B', new Uint8Array(0)).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(CallError);
    expect((error as CallError).status).toBe(Number(status));
  });

  test.for(['etcdserver: too many requests', '~|~'])('fails with the grpc-message %s', async (message) => {
    const headers = { ':status': 200, 'grpc-status': '8', 'grpc-message': message };
    const client = await open(await serve((stream) => stream.respond(headers, { endStream: true })));
    await expect(client.unary('/a/B', new Uint8Array(0))).rejects.toMatchObject({ text: `grpc-status 8 ${message}` });
  });

  test('fails with the status of a trailers-only response', async () => {
    const client = await open(
      await serve((stream) => stream.respond({ ':status': 200, 'grpc-status': '8' }, { endStream: true })),
    );
    await expect(client.unary('/a/B', new Uint8Array(0))).rejects.toMatchObject({ status: 8 });
  });

  test('fails without trailers, without a status, on a reset, and when the connection ends', async () => {
    const handlers: Handler[] = [
      (stream) => {
        stream.respond({ ':status': 200 });
        stream.end(grpcFrame(Buffer.from('x')));
      },
      (stream) => stream.respond({ ':status': 503 }, { endStream: true }),
      (stream) => stream.close(2),
      (stream) => stream.session?.destroy(),
    ];
    for (const handler of handlers) {
      const client = await open(await serve(handler));
      await expect(client.unary('/a/B', new Uint8Array(0))).rejects.toMatchObject({ status: -1 });
    }
  });
});

describe('the closed-loop load generator', () => {
  const shape = { streamsPerConnection: 4, warmupMs: 20, durationMs: 60, kinds: ['echo'] as const };
  const body = grpcFrame(Buffer.from('hello'));

  test('counts and times responses, and leaves none in flight', async () => {
    let served = 0;
    const port = await serve((stream, received) => {
      served++;
      echo(stream, received);
    });
    const clients = [await open(port), await open(port)];
    const connections = clients.map(({ connection }) => connection);
    const result = await runClosedLoop({ ...shape, connections, next: () => ({ kind: 'echo', path: '/a/B', body }) });
    expect(result.replies.echo).toBe(served);
    expect(result.latencies.echo.count).toBeGreaterThanOrEqual(8);
    expect(result.latencies.echo.count).toBeLessThan(served);
    expect(result.perSecond).toBeGreaterThan(0);
    expect(result.latencies.echo.percentileMs(50)).toBeLessThanOrEqual(result.latencies.echo.maxMs);
  });

  test('fails on the first error response', async () => {
    let served = 0;
    const port = await serve((stream, received) => {
      if (++served === 20) respond(stream, '14');
      else echo(stream, received);
    });
    const { connection } = await open(port);
    const load = runClosedLoop({
      ...shape,
      connections: [connection],
      next: () => ({ kind: 'echo', path: '/a/B', body }),
    });
    await expect(load).rejects.toMatchObject({ status: 14 });
  });

  test('fails on the first response that its check rejects', async () => {
    const { connection } = await open(await serve(echo));
    const check = (reply: Uint8Array): void => {
      throw new Error(`not expected: ${Buffer.from(reply).toString()}`);
    };
    const next = () => ({ kind: 'echo' as const, path: '/a/B', body, check });
    await expect(runClosedLoop({ ...shape, connections: [connection], next })).rejects.toThrow('not expected: hello');
  });
});

describe('a client with a deadline', () => {
  const MESSAGE = Uint8Array.of(1);
  const EXPIRED = { status: 4, text: 'deadline exceeded' };

  test('sends the time that is left, and does not send a call that has none', async () => {
    const timeouts: unknown[] = [];
    const port = await serve((stream, body, _path, headers) => {
      timeouts.push(headers['grpc-timeout']);
      echo(stream, body);
    });
    const client = await open(port, 900_000);
    await expect(client.unary('/a/B', MESSAGE, performance.now() - 900_001)).rejects.toMatchObject(EXPIRED);
    await client.unary('/a/B', MESSAGE);
    await client.unary('/a/B', MESSAGE, performance.now() - 400_001);
    expect(timeouts).toEqual(['900000m', expect.stringMatching(/^4\d{5}m$/)]);
  });

  test('fails a call without a response', async () => {
    const client = await open(await serve(() => {}), 20);
    await expect(client.unary('/a/B', MESSAGE)).rejects.toMatchObject(EXPIRED);
  });

  test("takes the server's cancellation for the deadline", async () => {
    const client = await open(await serve((stream) => stream.close(constants.NGHTTP2_CANCEL)), 900_000);
    await expect(client.unary('/a/B', MESSAGE)).rejects.toMatchObject(EXPIRED);
  });
});

test('an intended disconnection fails the calls in flight, and later calls wait for the reconnection', async () => {
  const arrived = Promise.withResolvers<ServerHttp2Stream>();
  const client = await open(
    await serve((stream, body, path) => (path === '/a/Hang' ? arrived.resolve(stream) : echo(stream, body))),
  );
  const inFlight = client.unary('/a/Hang', Uint8Array.of(1)).catch((error: unknown) => error);
  const closed = once(await arrived.promise, 'close');
  client.disconnect();
  const later = client.unary('/a/B', Uint8Array.of(2));
  expect(await inFlight).toMatchObject({ status: 14 });
  await closed;
  await client.reconnect();
  expect(await later).toEqual(Uint8Array.of(2));
});

test('a paused connection neither sends nor receives', async () => {
  const streams: ServerHttp2Stream[] = [];
  const arrived = Promise.withResolvers<void>();
  const port = await serve((stream, body, path) => {
    if (path === '/a/Hang') arrived.resolve();
    else echo(stream, body);
    if (path !== '/a/Other') streams.push(stream);
  });
  const [client, other] = [await open(port), await open(port)];
  let responses = 0;
  const first = client.unary('/a/Hang', Uint8Array.of(1)).then(() => responses++);
  await arrived.promise;
  client.connection.pause();
  respond(streams[0] as ServerHttp2Stream, '0', grpcFrame(Uint8Array.of(1)));
  const second = client.unary('/a/B', Uint8Array.of(2)).then(() => responses++);
  for (let i = 0; i < 5; i++) await other.unary('/a/Other', Uint8Array.of(3));
  expect([streams.length, responses]).toEqual([1, 0]);
  client.connection.resume();
  await Promise.all([first, second]);
  expect([streams.length, responses]).toEqual([2, 2]);
});
