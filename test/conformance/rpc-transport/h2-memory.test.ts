/** How the HTTP/2 transport reports a connection's memory and progress to the memory budget. */
import { connect as connectHttp2 } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import { BufferList, type TransportCall } from '#adapters/rpc/transport.ts';
import { KeyReads } from '#server/api/key-reads.ts';
import { SELF } from '#server/callers/caller.ts';
import { MemoryBudget } from '#server/callers/memory-budget.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { JobRunner } from '#server/job-runner.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { waitFor } from '../../support/wait-for.ts';
import { startEchoServer } from './echo-server.ts';
import { F, FrameClient, T, block, data, field, frame, headers, message } from './frame-client.ts';
import { connect as connectSession } from './raw-http2.ts';

const BUDGET_BYTES = 100_000;

/** A connection whose calls the test responds to. Only the budget's clock is manual. */
async function connect(requestBytes = 0) {
  const clock = new ManualClock();
  const refusals = new Refusals();
  const held = new MemoryBudget(clock, BUDGET_BYTES, refusals);
  const calls: TransportCall[] = [];
  const receiver = { heldBytes: requestBytes, message() {}, halfClosed() {}, reset() {}, drained() {} };
  const opener = { maxReceiveBytes: 1 << 20, open: (_: string, call: TransportCall) => (calls.push(call), receiver) };
  const server = await startEchoServer((options) => new H2Transport(options), { held, opener, refusals });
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
  return { clock, held, calls, client, send, evictions: () => refusals.count('memory') };
}

describe('a connection above the memory budget', () => {
  it('with an unread large response is evicted only after another client has waited 2 s', async () => {
    const { clock, held, calls, send, evictions } = await connect();
    await send(headers(1), data(1));
    calls[0]?.sendUnary(new BufferList([Buffer.alloc(10 * BUDGET_BYTES)], true));
    clock.advance(60_000);
    expect([held.isFull, evictions()]).toEqual([true, 0]);
    held.addWaiters(() => ['another']);
    clock.advance(2000);
    expect([held.total, evictions()]).toEqual([0, 1]);
  });

  it('has its request bytes attributed to the client until the request is complete', async () => {
    const { held, send } = await connect(2 * BUDGET_BYTES);
    await send(headers(1));
    await send(data(1, Buffer.alloc(5), 0), headers(3));
    expect(held.clientBytes).toBe(held.total);
    await send(data(1, Buffer.alloc(0), F.EndStream), headers(5));
    expect(held.total - held.clientBytes).toBe(2 * BUDGET_BYTES);
  });

  it('is not evicted for the streams of calls that wait for the server', async () => {
    const { clock, held, send, evictions } = await connect();
    for (let id = 1; !held.isFull; id += 2) await send(headers(id), data(id));
    held.addWaiters(() => ['another']);
    clock.advance(60_000);
    expect([evictions(), held.clientBytes]).toEqual([0, 0]);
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

  it('has its calls refused at the ceiling, and stays open', async () => {
    const { clock, held, send, evictions } = await connect();
    for (let id = 1; id < 20; id += 2) await send(headers(id, block(undefined, { 'x-large': 'x'.repeat(16_000) })));
    clock.advance(60_000);
    expect(held.refusals.count('pending-requests')).toBeGreaterThan(0);
    expect([held.isFull, held.total <= held.ceilingBytes, evictions()]).toEqual([true, true, 0]);
  });

  it('has its refused calls counted under the code that it was sent', async () => {
    const held = new MemoryBudget(new ManualClock(), BUDGET_BYTES, new Refusals());
    const server = await startEchoServer((options) => new H2Transport(options), { held });
    const client = await FrameClient.connect(server.port);
    onTestFinished(async () => {
      client.socket.destroy();
      await server.stop(10);
    });
    client.send(Buffer.concat(Array.from({ length: 1000 }, (_, at) => headers(2 * at + 1))));
    await waitFor(() => expect(server.registry.expose()).toMatch(/grpc_code="Unknown".* [1-9]\d*$/m), 2);
  });

  it('ignores the requests of thousands of refused calls, and still takes an Unlock', async () => {
    const { held, calls, client, send } = await connect();
    const ids = Array.from({ length: 10_000 }, (_, at) => 2 * at + 1);
    client.send(Buffer.concat([...ids.map((id) => headers(id)), ...ids.map((id) => data(id))]));
    await waitFor(() => expect(calls).toHaveLength(ids.length), 2);
    const refused = held.refusals.count('pending-requests');
    await send(headers(20_001, block('/v3lockpb.Lock/Unlock')));
    expect(refused).toBeGreaterThan(9000);
    expect([held.refusals.count('pending-requests'), held.refusals.count('flood')]).toEqual([refused, 0]);
  });

  it('is evicted although it keeps sending large header blocks, which do not count as upload progress', async () => {
    const { clock, held, send, evictions } = await connect();
    held.addWaiters(() => ['another']);
    const large = field('x-large', 'x'.repeat(16_000));
    for (let id = 1; id < 40 && evictions() === 0; id += 2) {
      await send(
        headers(id, block(), 0),
        frame(T.Continuation, 0, id, large),
        frame(T.Continuation, F.EndHeaders, id, large),
      );
      clock.advance(250);
    }
    expect(evictions()).toBe(1);
  });
});

describe('idle streaming calls', () => {
  async function open(path: string, count: number) {
    const clock = new ManualClock();
    const held = new MemoryBudget(clock, BUDGET_BYTES);
    const server = await startEchoServer((options) => new H2Transport(options), { held, hasHttp: true });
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
    held.addWaiters(() => ['another']);
    clock.advance(60_000);
    return { held, session };
  }

  it.each([
    ['/t.Echo/Chat', 80],
    ['/idle', 20],
  ])('of %s take from the pool, leave the budget free and are not evicted', async (path, count) => {
    const { held, session } = await open(path, count);
    expect([held.refusals.count('memory'), held.total]).toEqual([0, 0]);
    expect(held.pool.usedBytes).toBeGreaterThan(held.ceilingBytes);
    session.destroy();
    await waitFor(() => expect(held.pool.usedBytes).toBe(0), 2);
  });

  it('are still bounded in a flood', async () => {
    const { held } = await open('/t.Echo/Chat', 200);
    expect([held.refusals.count('memory'), held.total, held.pool.usedBytes]).toEqual([1, 0, 0]);
  });
});

it('an unread large response holds up no key read, even before the first check of the budget', async () => {
  const { clock, held, calls, client, send } = await connect();
  const reads = new KeyReads(new JobRunner(clock), held, clock);
  await send(headers(1), data(1));
  await send(headers(3), data(3));
  const range = Buffer.alloc(10 * BUDGET_BYTES);
  for (const call of calls) call.sendUnary(new BufferList([range], true));
  expect([held.isFull, reads.admit(SELF, 10_000), reads.admit(SELF, 70_000)]).toEqual([true, true, true]);
  await client.sync();
  expect(held.unadmittedBytes).toBeGreaterThan(0);
  expect(held.unadmittedBytes).toBeLessThan(10_000);
  client.socket.destroy();
  await waitFor(() => expect([held.total, held.unadmittedBytes]).toEqual([0, 0]), 2);
});

describe('a buffer that many streams have queued', () => {
  it.each([
    ['an event', false],
    ['a range', true],
  ])('is counted once for %s, until the last stream has sent or dropped it', async (_, isRange) => {
    const { clock, held, calls, client, send, evictions } = await connect();
    for (let id = 1; id < 20; id += 2) await send(headers(id));
    const idleBytes = held.total;
    const event = Buffer.alloc(BUDGET_BYTES * 0.7);
    for (const call of calls) {
      if (isRange) call.sendUnary(new BufferList([event], true));
      else call.sendSegments(new BufferList([event]));
    }
    await client.sync();
    held.addWaiters(() => ['another']);
    clock.advance(60_000);
    expect(evictions()).toBe(0);
    expect(held.total - idleBytes).toBeGreaterThanOrEqual(event.length);
    expect(held.total - idleBytes).toBeLessThan(event.length + 100);
    client.socket.destroy();
    await waitFor(() => expect(held.total).toBe(0), 2);
  });
});

describe('a large request', () => {
  const REQUEST_BYTES = 200_000;
  const start = (id: number): Buffer[] => [
    headers(id),
    data(id, message(Buffer.alloc(REQUEST_BYTES)).subarray(0, 100), 0),
  ];

  /** A connection whose budget is full of another connection's requests. */
  async function connectToFull() {
    const rig = await connect();
    const pendingChanged = (byBytes: number): void => {
      rig.held.changed(byBytes);
      rig.held.pendingChanged(byBytes);
    };
    pendingChanged(BUDGET_BYTES + 1);
    return { ...rig, free: () => pendingChanged(-BUDGET_BYTES - 1) };
  }

  it('is counted in full when it begins', async () => {
    const { held, client, send } = await connect();
    await send(...start(1));
    await client.sync();
    expect(held.total).toBeGreaterThan(REQUEST_BYTES);
  });

  it('that has stalled loses its reservation once another client was refused for it', async () => {
    const { clock, held, client, send, evictions } = await connect();
    await send(headers(1), data(1, message(Buffer.alloc(1.4 * BUDGET_BYTES)).subarray(0, 100), 0));
    await client.sync();
    clock.advance(60_000);
    expect([evictions(), held.requests.decide('another', 20_000, true)]).toEqual([0, 'refuse']);
    clock.advance(2250);
    expect([evictions(), held.requests.decide('another', 20_000, true)]).toEqual([1, 'admit']);
  });

  it('is not read while the budget is full, and continues once it is not', async () => {
    const { clock, held, calls, send, free } = await connectToFull();
    await send(...start(1), headers(3));
    clock.advance(2500);
    expect([calls.length, held.requests.waitingConnections().length]).toEqual([1, 1]);
    expect(held.clientBytes).toBeLessThan(REQUEST_BYTES / 2);
    free();
    clock.advance(10);
    await waitFor(() => expect(calls).toHaveLength(2), 2);
    expect(held.clientBytes).toBeGreaterThan(REQUEST_BYTES);
  });

  it('is refused after 3 s, and its connection continues', async () => {
    const { clock, held, client, send, evictions } = await connectToFull();
    await send(...start(1));
    clock.advance(3010);
    await client.end(1);
    await client.sync();
    expect([held.refusals.count('pending-requests'), evictions(), held.clientBytes]).toEqual([1, 0, 0]);
  });

  it('delays the calls behind it by 3 s in all, however many more follow it', async () => {
    const { clock, held, calls, client, send } = await connectToFull();
    await send(...start(1), ...start(3), ...start(5), headers(7));
    clock.advance(3010);
    await waitFor(() => expect(calls).toHaveLength(4), 2);
    await client.sync();
    expect([held.refusals.count('pending-requests'), held.requests.waitingBytes]).toEqual([3, 0]);
    clock.advance(3000);
    await send(...start(9));
    expect(held.requests.waitingBytes).toBeGreaterThan(0);
  });

  it('is refused at the ceiling without a wait, which would stop another upload of its connection', async () => {
    const { held, client, send } = await connect();
    await send(...start(1));
    await send(...start(3));
    await client.end(3);
    expect([held.refusals.count('pending-requests'), held.requests.waitingBytes]).toEqual([1, 0]);
  });
});

describe('over TLS, where Node keeps a buffer for the largest write', () => {
  it.each([
    { bytes: 300_000, isLarge: false },
    { bytes: 1_500_000, isLarge: true },
  ])('a response of $bytes bytes is written in large chunks: $isLarge', async ({ bytes, isLarge }) => {
    const folder = new CertificateFolder();
    onTestFinished(() => folder.remove());
    const authority = await folder.authority('test');
    const { cert, key } = await authority.issue('server');
    const held = new MemoryBudget(new ManualClock());
    const server = await startEchoServer((options) => new H2Transport(options), { held });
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
    expect([Math.max(...writes) > 40_000, held.pool.usedBytes > 0]).toEqual([isLarge, isLarge]);
  });
});
