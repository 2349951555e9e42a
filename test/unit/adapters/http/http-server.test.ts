import { once } from 'node:events';
import net from 'node:net';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { HttpServer } from '#adapters/http/http-server.ts';
import { text } from '#adapters/http/http-message.ts';
import type { HttpHandler } from '#adapters/http/http-message.ts';
import type { Logger } from '#core/ports/logger.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { waitFor } from '../../../support/wait-for.ts';

const SHORT_POOL = { spareBytes: 0, noteGarbage: () => {} };

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});

async function serve(
  handler: HttpHandler,
  logger: Logger = silentLogger,
  idleTimeoutMs = 60_000,
  headersTimeoutMs = 60_000,
  pool?: ConstructorParameters<typeof HttpServer>[6],
): Promise<{ url: string; server: HttpServer }> {
  const server = new HttpServer(handler, logger, idleTimeoutMs, headersTimeoutMs, undefined, undefined, pool);
  const listener = net.createServer((socket) => server.accept(socket));
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
  cleanups.push(
    () => listener.close(),
    () => server.stop(50),
  );
  return { url: `http://127.0.0.1:${(listener.address() as AddressInfo).port}`, server };
}

describe('HttpServer', () => {
  it('discards the rest of a refused body, serves the next request, and notices that its client has left', async () => {
    const { url, server } = await serve(async ({ body, method }) => {
      for await (const _ of body) break;
      return method === 'GET' ? text(200, 'next') : text(429, 'refused');
    });
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
    socket.write(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n${'x'.repeat(1e6)}`);
    let received = '';
    socket.on('data', (chunk) => (received += chunk.toString()));
    await waitFor(() => expect(received).toContain('refused'), 2);
    socket.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n');
    await waitFor(() => expect(received).toContain('next'), 2);
    socket.end();
    await expect.poll(() => server.connections).toBe(0);
  });

  it.each([
    { spareBytes: 1, bytes: 1e6, connection: 'keep-alive' },
    { spareBytes: 0, bytes: 100_000, connection: 'keep-alive' },
    { spareBytes: 0, bytes: 1e6, connection: 'close' },
  ])(
    'with $spareBytes spare bytes, a body of $bytes bytes gets $connection',
    async ({ spareBytes, bytes, connection }) => {
      const echo: HttpHandler = async ({ body }) => text(200, String((await buffer(body)).length));
      const { url } = await serve(echo, silentLogger, 60_000, 60_000, { spareBytes, noteGarbage: () => {} });
      const response = await fetch(url, { method: 'POST', body: Buffer.alloc(bytes) });
      expect([Number(await response.text()), response.headers.get('connection')]).toEqual([bytes, connection]);
    },
  );

  it('refuses a long body at once in a shortage, counts it as garbage, and closes only after its end', async () => {
    let garbageBytes = 0;
    const pool = { spareBytes: 0, noteGarbage: (bytes: number) => void (garbageBytes += bytes) };
    const { url } = await serve(() => text(429, 'refused'), silentLogger, 60_000, 60_000, pool);
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
    socket.write('POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n');
    let received = '';
    socket.on('data', (chunk) => (received += chunk.toString()));
    await waitFor(() => expect(received).toContain('refused'), 2);
    socket.write(Buffer.alloc(1e6));
    await once(socket, 'close');
    expect(garbageBytes).toBe(1e6);
  });

  it.each(['POST', 'HEAD'])(
    'refuses a %s in a shortage, and closes the connection if its body stalls',
    async (method) => {
      const { url } = await serve(() => text(429, 'refused'), silentLogger, 200, 60_000, SHORT_POOL);
      const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
      socket.write(`${method} / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n`);
      expect(Buffer.concat(await socket.toArray()).toString()).toMatch(/^HTTP\/1.1 429/);
    },
  );

  it('does not run a request that is pipelined behind a closing response', async () => {
    const methods: string[] = [];
    const handler: HttpHandler = async ({ method, body }) => {
      methods.push(method);
      await buffer(body);
      await sleep(50);
      return text(200, 'done');
    };
    const { url } = await serve(handler, silentLogger, 60_000, 60_000, SHORT_POOL);
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
    const post = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 200000\r\n\r\n${'x'.repeat(200_000)}`;
    socket.write(`${post}DELETE / HTTP/1.1\r\nHost: a\r\n\r\n`);
    await socket.toArray();
    expect(methods).toEqual(['POST']);
  });

  it('keeps the connection of a streamed response that begins before the end of its request', async () => {
    async function* body(): AsyncGenerator<string> {
      yield 'error';
    }
    const { url } = await serve(
      () => ({ status: 400, headers: {}, body: body() }),
      silentLogger,
      200,
      60_000,
      SHORT_POOL,
    );
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
    socket.write('POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n');
    expect(Buffer.concat(await socket.toArray()).toString()).toContain('Connection: keep-alive');
  });

  it('reports progress within a long part, and sends the part as one chunk', async () => {
    const long = 'ü'.repeat(20_000);
    async function* body(): AsyncGenerator<string> {
      yield* ['a', long, 'b'];
    }
    const progress: number[] = [];
    const { url } = await serve(() => ({
      status: 200,
      headers: {},
      body: body(),
      onProgress: (bytes) => void progress.push(bytes),
    }));
    const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
    const wire = Buffer.concat(await socket.toArray()).toString();
    expect(wire.slice(wire.indexOf('\r\n\r\n') + 4)).toBe(`1\r\na\r\n9c40\r\n${long}\r\n1\r\nb\r\n0\r\n\r\n`);
    expect(progress).toEqual([1, 16_384, 16_384, 7232, 1]);
  });

  it('passes method, path, query and headers to the handler, and sends its response', async () => {
    const { url } = await serve((request) => ({
      status: 203,
      headers: { 'X-Thing': request.header('x-ask') ?? '' },
      body: `${request.method} ${request.path} ${request.query.getAll('q').join('+')} ü`,
    }));
    const response = await fetch(`${url}/a%20b?q=1&q=2`, {
      method: 'PUT',
      headers: { 'x-ask': 'me' },
      body: 'ignored',
    });
    expect(response.status).toBe(203);
    expect(response.headers.get('x-thing')).toBe('me');
    expect(await response.text()).toBe('PUT /a b 1+2 ü');
  });

  it('streams the body to the handler, and serves the next request even if the body was not fully read', async () => {
    const { url } = await serve(async (request) => {
      if (request.path === '/unread') return text(200, 'unread');
      let bytes = 0;
      for await (const chunk of request.body) {
        bytes += chunk.length;
        if (request.path === '/some') break;
      }
      return text(200, String(bytes > 0 && request.path === '/some' ? 'some' : bytes));
    });
    for (const [path, expected] of [
      ['/all', '300000'],
      ['/unread', 'unread'],
      ['/some', 'some'],
      ['/all', '300000'],
    ]) {
      const response = await fetch(url + (path ?? ''), { method: 'POST', body: 'x'.repeat(300_000) });
      expect(await response.text()).toBe(expected);
    }
  });

  it('streams an iterable body, and closes it when the client disconnects', async () => {
    let isEnded = false;
    let signal: AbortSignal | undefined;
    const parts = async function* (): AsyncGenerator<string> {
      try {
        for (let i = 0; ; i++) {
          yield `${i}\n`;
          await new Promise((resolve) => setTimeout(resolve, 5));
        }
      } finally {
        isEnded = true;
      }
    };
    const { url } = await serve((request) => {
      signal = request.signal;
      return { status: 200, headers: {}, body: parts() };
    });
    const gone = new AbortController();
    const response = await fetch(url, { signal: gone.signal });
    const reader = response.body?.getReader();
    let seen = '';
    while (!seen.includes('3\n')) seen += Buffer.from((await reader?.read())?.value ?? []).toString();
    expect(seen.startsWith('0\n1\n')).toBe(true);
    expect(signal?.aborted).toBe(false);
    gone.abort();
    await expect.poll(() => isEnded).toBe(true);
    expect(signal?.aborted).toBe(true);
  });

  it('aborts a response whose body fails, and logs the error', async () => {
    const error = vi.fn<Logger['error']>();
    const parts = async function* (): AsyncGenerator<string> {
      yield 'begin';
      throw new TypeError('a bug');
    };
    const { url } = await serve(() => ({ status: 200, headers: {}, body: parts() }), { ...silentLogger, error });
    const response = await fetch(url);
    await expect(response.text()).rejects.toThrow();
    expect(error).toHaveBeenCalledOnce();
  });

  it('responds to HEAD without a body', async () => {
    const { url } = await serve(() => text(200, 'a body'));
    const response = await fetch(url, { method: 'HEAD' });
    expect(response.headers.get('content-length')).toBe('6');
    expect(await response.text()).toBe('');
  });

  it('responds with 500 if the handler throws, and logs the error', async () => {
    const error = vi.fn<Logger['error']>();
    const { url } = await serve(
      () => {
        throw new TypeError('a bug');
      },
      { ...silentLogger, error },
    );
    const response = await fetch(`${url}/path`);
    expect(response.status).toBe(500);
    expect(error).toHaveBeenCalledOnce();
    expect(error.mock.calls[0]?.[1]).toMatchObject({ path: '/path' });
  });

  it('on stop, closes idle connections immediately and busy ones after their response', async () => {
    let release: (() => void) | undefined;
    const { url, server } = await serve(async (request) => {
      if (request.path === '/slow') await new Promise<void>((resolve) => (release = resolve));
      return text(200, request.path);
    });
    await (await fetch(`${url}/quick`)).text();
    const slow = fetch(`${url}/slow`).then((response) => response.text());
    await waitFor(() => expect(release).toBeDefined());
    const stopped = server.stop(5000);
    await waitFor(() => expect(server.connections).toBe(1));
    release?.();
    expect(await slow).toBe('/slow');
    await stopped;
    expect(server.connections).toBe(0);
  });

  it('on stop, closes busy connections after the grace period', async () => {
    const { url, server } = await serve(() => new Promise(() => {}));
    const failed = fetch(url).then(
      () => 'answered',
      () => 'failed',
    );
    await waitFor(() => expect(server.connections).toBe(1));
    await server.stop(30);
    expect(await failed).toBe('failed');
  });

  it('closes idle connections after a timeout, but not those that await a response', async () => {
    const handler: HttpHandler = async () => {
      await new Promise((resolve) => setTimeout(resolve, 1200));
      return text(200, 'late');
    };
    const { url, server } = await serve(handler, silentLogger, 500);
    const silent = net.connect(Number(new URL(url).port), '127.0.0.1');
    const slow = net.connect(Number(new URL(url).port), '127.0.0.1');
    slow.write('GET / HTTP/1.1\r\nHost: ');
    const closed = Promise.all([silent, slow].map((socket) => new Promise((resolve) => socket.on('close', resolve))));
    silent.resume();
    slow.resume();
    expect(await (await fetch(url)).text()).toBe('late');
    await closed;
    await waitFor(() => expect(server.connections).toBe(0));
  });

  it('closes a connection that trickles headers past the header timeout, but not an idle one', async () => {
    const { url, server } = await serve(() => text(200, 'here'), silentLogger, 60_000, 400);
    const idle = net.connect(Number(new URL(url).port), '127.0.0.1');
    // Between two requests.
    idle.resume().write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    const endless = net.connect(Number(new URL(url).port), '127.0.0.1');
    const gone = new Promise((resolve) => endless.on('close', resolve));
    endless.on('error', () => {}).resume();
    endless.write('GET / HTTP/1.1\r\n');
    const drip = setInterval(() => endless.write('X: y\r\n'), 50);
    await gone;
    clearInterval(drip);
    await waitFor(() => expect(server.connections).toBe(1));
    expect(await (await fetch(url)).text()).toBe('here');
    idle.destroy();
  });

  it('serves pipelined requests in order, one at a time, up to a limit', async () => {
    let concurrent = 0;
    let concurrentMax = 0;
    const { url } = await serve(async ({ path }) => {
      concurrentMax = Math.max(concurrentMax, ++concurrent);
      await new Promise((resolve) => setTimeout(resolve, 2));
      concurrent--;
      return text(200, `<${path}>`);
    });
    const sendPipelined = (count: number): Promise<string> => {
      const socket = net.connect(Number(new URL(url).port), '127.0.0.1');
      let responses = '';
      socket.on('error', () => {}).on('data', (chunk) => (responses += String(chunk)));
      socket.write(
        Array.from(
          { length: count },
          (_, i) => `GET /${i} HTTP/1.1\r\nHost: x\r\n${i === count - 1 ? 'Connection: close\r\n' : ''}\r\n`,
        ).join(''),
      );
      return new Promise((resolve) => socket.on('close', () => resolve(responses)));
    };
    const paths = [...(await sendPipelined(20)).matchAll(/<\/(\d+)>/g)].map(([, path]) => Number(path));
    expect(paths).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(concurrentMax).toBe(1);
    expect((await sendPipelined(500)).match(/<\/\d+>/g) ?? []).not.toContain('</499>');
  });
});
