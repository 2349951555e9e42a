/** How the HTTP/2 transport reports a connection's memory and progress to the memory pool. */
import { connect as connectHttp2 } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import { BufferList, type TransportCall } from '#adapters/rpc/transport.ts';
import type { Lane } from '#server/callers/lane.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { waitFor } from '../../support/wait-for.ts';
import { startEchoServer } from './echo-server.ts';
import { F, FrameClient, T, block, data, field, frame, headers, message } from './frame-client.ts';
import { connect as connectSession } from './raw-http2.ts';

const POOL_BYTES = 400_000;

const anotherWaits = (lane: Lane) =>
  lane.enqueue(POOL_BYTES, { connection: 'another', cancelled: false }, (permit) => permit.release());

/** A connection whose calls the test responds to. Only the pool's clock is manual. */
async function connect({ requestBytes = 0, poolBytes = POOL_BYTES, onMessage = () => {} } = {}) {
  const clock = new ManualClock();
  const refusals = new Refusals();
  const pool = new MemoryPool(clock, poolBytes, refusals);
  const calls: TransportCall[] = [];
  const receiver = { heldBytes: requestBytes, message: onMessage, halfClosed() {}, reset() {}, drained() {} };
  const opener = { maxReceiveBytes: 1 << 20, open: (_: string, call: TransportCall) => (calls.push(call), receiver) };
  const server = await startEchoServer((options) => new H2Transport(options), {
    pool,
    opener,
    refusals,
    isUrgent: (path) => path.endsWith('/Unlock'),
  });
  const client = await FrameClient.connect(server.port);
  onTestFinished(async () => {
    client.socket.destroy();
    await server.stop(10);
  });
  /** Sends frames that open one stream, and resolves once it is open. */
  const send = async (...frames: Uint8Array[]): Promise<void> => {
    const count = calls.length + 1;
    client.send(Buffer.concat(frames));
    await waitFor(() => expect(calls).toHaveLength(count), 2);
  };
  return { clock, pool, calls, client, send, evictions: () => refusals.count('memory') };
}

describe('a connection that fills a lane', () => {
  it('with an unread large response is evicted only after another client has waited 2 s', async () => {
    const { clock, pool, calls, client, send, evictions } = await connect();
    await send(headers(1), data(1));
    calls[0]?.sendUnary(new BufferList([Buffer.alloc(POOL_BYTES)], true));
    // Until the client's window is used up, the delay is the server's.
    while ((calls[0]?.backlogBytes ?? 0) > POOL_BYTES - 65_530) await client.sync();
    clock.advance(60_000);
    expect([pool.reads.isFull, evictions()]).toEqual([true, 0]);
    anotherWaits(pool.reads);
    clock.advance(2000);
    expect([pool.usedBytes, evictions()]).toEqual([0, 1]);
  });

  it('is not evicted while the server works through its requests, which a window update may follow', async () => {
    let handled = 0;
    const onMessage = (): void => {
      // Each request outlasts the parser's time slice, which it checks every 16 frames.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
      if (++handled % 16 === 0) clock.advance(250);
    };
    const { clock, pool, calls, client, send, evictions } = await connect({ onMessage });
    await send(headers(1), data(1));
    await send(headers(3));
    calls[0]?.sendUnary(new BufferList([Buffer.alloc(POOL_BYTES)], true));
    anotherWaits(pool.reads);
    client.send(Buffer.concat(Array.from({ length: 255 }, () => data(3, message(Buffer.of(1)), 0))));
    await waitFor(() => expect(handled === 256 || evictions() > 0).toBe(true), 2);
    expect(evictions()).toBe(0);
    clock.advance(2500);
    expect(evictions()).toBe(1);
  });

  it.each([
    ['has not ended its request', 0, 1],
    ['waits for the server', F.EndStream, 0],
  ])('and %s is evicted only if that is its own delay', async (_, flags, expected) => {
    const { clock, pool, send, evictions } = await connect({ requestBytes: POOL_BYTES / 2 });
    await send(headers(1), data(1, message(Buffer.alloc(2000)), flags));
    pool.evictor.noteRefusal('another');
    clock.advance(60_000);
    expect(evictions()).toBe(expected);
  });

  it('is not evicted while its upload makes progress, and is evicted once the upload stalls', async () => {
    const { clock, send, evictions } = await connect();
    const prefix = Buffer.of(0, 0, 0x0f, 0, 0);
    await send(headers(1), data(1, prefix, 0));
    const part = data(1, Buffer.alloc(16_384), 0);
    for (let id = 3; id < 23; id += 2) {
      // The new stream shows that the data before it has arrived.
      await send(part, part, headers(id));
      clock.advance(250);
    }
    expect(evictions()).toBe(0);
    clock.advance(500);
    expect(evictions()).toBe(1);
  });

  it('has its calls refused at the limit, and stays open', async () => {
    const { clock, pool, send, evictions } = await connect();
    for (let id = 1; id < 60; id += 2) await send(headers(id, block(undefined, { 'x-large': 'x'.repeat(16_000) })));
    clock.advance(60_000);
    expect(pool.refusals.count('pending-requests')).toBeGreaterThan(0);
    expect([pool.usedBytes > POOL_BYTES / 2, pool.usedBytes < POOL_BYTES, evictions()]).toEqual([true, true, 0]);
  });

  it('has its refused calls counted under the code that it was sent', async () => {
    const pool = new MemoryPool(new ManualClock(), POOL_BYTES, new Refusals());
    const server = await startEchoServer((options) => new H2Transport(options), { pool });
    const client = await FrameClient.connect(server.port);
    onTestFinished(async () => {
      client.socket.destroy();
      await server.stop(10);
    });
    client.send(Buffer.concat(Array.from({ length: 1000 }, (_, at) => headers(2 * at + 1))));
    await waitFor(() => expect(server.registry.expose()).toMatch(/grpc_code="Unknown".* [1-9]\d*$/m), 2);
  });

  it('ignores the requests of thousands of refused calls, and still takes an Unlock', async () => {
    const { pool, calls, client, send } = await connect();
    const ids = Array.from({ length: 10_000 }, (_, at) => 2 * at + 1);
    client.send(Buffer.concat([...ids.map((id) => headers(id)), ...ids.map((id) => data(id))]));
    await waitFor(() => expect(calls).toHaveLength(ids.length), 2);
    const refused = pool.refusals.count('pending-requests');
    await send(headers(20_001, block('/v3lockpb.Lock/Unlock')));
    expect(refused).toBeGreaterThan(9000);
    expect([pool.refusals.count('pending-requests'), pool.refusals.count('flood')]).toEqual([refused, 0]);
  });

  it('is evicted although it keeps sending large header blocks, which do not count as upload progress', async () => {
    const { clock, pool, send, evictions } = await connect();
    const large = field('x-large', 'x'.repeat(16_000));
    for (let id = 1; id < 40 && evictions() === 0; id += 2) {
      await send(
        headers(id, block(), 0),
        frame(T.Continuation, 0, id, large),
        frame(T.Continuation, F.EndHeaders, id, large),
      );
      pool.evictor.noteRefusal('another');
      clock.advance(250);
    }
    expect(evictions()).toBe(1);
  });
});

it('a header block that is rejected as too large returns exactly its memory', async () => {
  const { pool, client } = await connect();
  const part = frame(T.Continuation, 0, 1, field('x-large', 'x'.repeat(16_000)));
  await client.sync();
  client.send(Buffer.concat([headers(1, block(), 0), ...Array.from({ length: 100 }, () => part)]));
  await waitFor(() => expect(pool.evictor.holders).toBe(0), 2);
  expect(pool.usedBytes).toBe(0);
});

describe('idle streaming calls', () => {
  async function open(path: string, count: number) {
    const clock = new ManualClock();
    const pool = new MemoryPool(clock, POOL_BYTES);
    const server = await startEchoServer((options) => new H2Transport(options), { pool, hasHttp: true });
    const session = await connectSession(server.port);
    onTestFinished(async () => {
      session.destroy();
      await server.stop(10);
    });
    session.on('error', () => {});
    const isGrpc = path.startsWith('/t.');
    for (let i = 0; i < count; i++) {
      const stream = session.request({
        ':method': 'POST',
        ':path': path,
        ...(isGrpc && { 'content-type': 'application/grpc' }),
      });
      stream.on('error', () => {}).resume();
      if (isGrpc) stream.write(message(Buffer.of(1)));
      await new Promise((resolve) => stream.once('data', resolve).once('end', resolve));
    }
    pool.evictor.noteRefusal('another');
    clock.advance(60_000);
    return { pool, session };
  }

  it.each([
    ['/t.Echo/Chat', 80],
    ['/idle', 20],
  ])('of %s count as standing, and are not evicted', async (path, count) => {
    const { pool, session } = await open(path, count);
    expect([pool.refusals.count('memory'), pool.calls.usedBytes]).toEqual([0, 0]);
    expect(pool.standing.usedBytes).toBeGreaterThan(150_000);
    session.destroy();
    await waitFor(() => expect(pool.standing.usedBytes).toBe(0), 2);
  });

  it('are still bounded in a flood', async () => {
    const { pool } = await open('/t.Echo/Chat', 200);
    expect([pool.refusals.count('memory'), pool.usedBytes]).toEqual([1, 0]);
  });
});

describe('a buffer that many streams have queued', () => {
  it.each([
    ['an event', false],
    ['a range', true],
  ])('is counted once for %s, until the last stream has sent or dropped it', async (_, isRange) => {
    const { pool, calls, client, send } = await connect();
    for (let id = 1; id < 20; id += 2) await send(headers(id));
    const idleBytes = pool.usedBytes;
    const event = Buffer.alloc(70_000);
    for (const call of calls) {
      if (isRange) call.sendUnary(new BufferList([event], true));
      else call.sendSegments(new BufferList([event]));
    }
    await client.sync();
    expect(pool.usedBytes - idleBytes).toBeGreaterThanOrEqual(event.length);
    expect(pool.usedBytes - idleBytes).toBeLessThan(event.length + 100);
    client.socket.destroy();
    await waitFor(() => expect(pool.usedBytes).toBe(0), 2);
  });
});

describe('a large request', () => {
  const REQUEST_BYTES = 200_000;
  const start = (id: number): Buffer[] => [
    headers(id),
    data(id, message(Buffer.alloc(REQUEST_BYTES)).subarray(0, 100), 0),
  ];

  it('is counted in full when it begins', async () => {
    const { pool, client, send } = await connect();
    await send(...start(1));
    await client.sync();
    expect(pool.requests.usedBytes).toBeGreaterThan(REQUEST_BYTES);
  });

  it('that has stalled loses its reservation once another client has waited for it', async () => {
    const { clock, pool, client, send, evictions } = await connect();
    await send(...start(1));
    await client.sync();
    clock.advance(60_000);
    expect(evictions()).toBe(0);
    anotherWaits(pool.requests);
    clock.advance(2250);
    expect([evictions(), pool.usedBytes]).toEqual([1, 0]);
  });

  it('waits for its window for any time, while the other calls of its connection continue', async () => {
    const clock = new ManualClock();
    const pool = new MemoryPool(clock, 10 * POOL_BYTES);
    const others = pool.requests.charge(pool.spareBytes);
    const server = await startEchoServer((options) => new H2Transport(options), { pool });
    const session = await connectSession(server.port);
    onTestFinished(async () => {
      session.destroy();
      await server.stop(10);
    });
    const echo = async (bytes: number): Promise<number> => {
      const call = session.request({ ':method': 'POST', ':path': '/t.Echo/Now', 'content-type': 'application/grpc' });
      return Buffer.concat(await call.end(message(Buffer.alloc(bytes))).toArray()).length - 5;
    };
    const large = echo(REQUEST_BYTES);
    expect(await echo(65_531)).toBe(65_531);
    clock.advance(60_000);
    expect([await echo(1), pool.requests.waitingConnections().length]).toEqual([1, 1]);
    expect(pool.calls.usedBytes).toBeLessThan(70_000);
    others.release();
    clock.advance(0);
    expect(await large).toBe(REQUEST_BYTES);
  });

  it('that is cancelled leaves the queue', async () => {
    const { pool, client, send } = await connect();
    await send(...start(1));
    await send(...start(3));
    expect(pool.requests.wantedBytes).toBeGreaterThan(0);
    client.send(Buffer.concat([3, 1].map((id) => frame(T.RstStream, 0, id, [0, 0, 0, 8]))));
    await client.sync();
    expect([pool.requests.wantedBytes, pool.usedBytes]).toEqual([0, 0]);
  });
});

it('a connection gets a reserved grant of write buffers for many medium responses, as for one large response', async () => {
  const { pool, calls, client, send } = await connect({ poolBytes: 64 * 1024 ** 2 });
  pool.writeBuffers.resize(6 * 1024 ** 2);
  const resize = vi.spyOn(pool.writeBuffers, 'resize');
  for (let id = 1; id < 400; id += 2) await send(headers(id), data(id));
  for (const call of calls) call.sendUnary(new BufferList([Buffer.alloc(50_000)], true));
  await client.sync();
  expect(resize).toHaveBeenCalledWith(7 * 1024 ** 2);
});

/** Has a message of this size echoed over TLS. `writes` are the socket's backlogs after each write. */
async function echoOverTls(bytes: number) {
  const folder = new CertificateFolder();
  onTestFinished(() => folder.remove());
  const authority = await folder.authority('test');
  const { cert, key } = await authority.issue('server');
  const pool = new MemoryPool(new ManualClock());
  const join = vi.spyOn(pool.evictor, 'join');
  const server = await startEchoServer((options) => new H2Transport(options), { pool });
  const writes: number[] = [];
  const secure = createServer({ cert, key, ALPNProtocols: ['h2'] }, (socket: TLSSocket) => {
    const write = socket.write.bind(socket);
    vi.spyOn(socket, 'write').mockImplementation((chunk, done) => {
      const result = write(chunk, done as never);
      writes.push(socket.writableLength);
      return result;
    });
    server.transport.accept(socket);
  });
  await new Promise<void>((resolve) => secure.listen(0, '127.0.0.1', resolve));
  const url = `https://127.0.0.1:${(secure.address() as AddressInfo).port}`;
  const session = connectHttp2(url, { ca: authority.cert, settings: { initialWindowSize: 1 << 22 } });
  onTestFinished(async () => {
    session.destroy();
    secure.close();
    await server.stop(10);
  });
  await new Promise((resolve) => session.once('connect', resolve));
  session.setLocalWindowSize(1 << 22);
  const call = session.request({ ':method': 'POST', ':path': '/t.Echo/Now', 'content-type': 'application/grpc' });
  call.end(message(Buffer.alloc(bytes)));
  expect(Buffer.concat(await call.toArray())).toHaveLength(bytes + 5);
  return { pool, writes, holder: join.mock.calls[0]?.[0] };
}

describe('over TLS, where Node keeps a buffer for the largest write', () => {
  it.each([
    { bytes: 300_000, isLarge: false },
    { bytes: 1_500_000, isLarge: true },
  ])('a response of $bytes bytes is written in large chunks: $isLarge', async ({ bytes, isLarge }) => {
    const { pool, writes } = await echoOverTls(bytes);
    expect([Math.max(...writes) > 40_000, pool.standing.usedBytes > 0]).toEqual([isLarge, isLarge]);
  });
});

it('a TLS client that has read its response holds no memory, although no event reports a small write', async () => {
  const { holder } = await echoOverTls(10_000);
  await waitFor(() => {
    const owed: number[] = [];
    holder?.visitOwed((_, bytes) => owed.push(bytes));
    expect(owed).toEqual([0]);
  }, 2);
});
