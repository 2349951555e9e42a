/** How the HTTP/2 transport reports a connection's memory and progress to the memory budget. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import { BufferList, type TransportCall } from '#adapters/rpc/transport.ts';
import { MemoryBudget } from '#server/callers/memory-budget.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { waitFor } from '../../support/wait-for.ts';
import { startEchoServer } from './echo-server.ts';
import { F, FrameClient, T, block, data, field, frame, headers } from './frame-client.ts';

const BUDGET_BYTES = 100_000;

/** A connection whose calls the test responds to. Only the budget's clock is manual. */
async function connect(requestBytes = 0) {
  const clock = new ManualClock();
  const refusals = new Refusals();
  const held = new MemoryBudget(clock, BUDGET_BYTES, refusals);
  const calls: TransportCall[] = [];
  const receiver = { heldBytes: requestBytes, message() {}, halfClosed() {}, reset() {}, drained() {} };
  const opener = { maxReceiveBytes: 1 << 20, open: (_: string, call: TransportCall) => (calls.push(call), receiver) };
  const server = await startEchoServer((options) => new H2Transport(options), { held, opener });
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
  return { clock, held, calls, send, evictions: () => refusals.count('memory') };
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

  it('is evicted although it keeps sending large header blocks, which do not count as upload progress', async () => {
    const { clock, send, evictions } = await connect();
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
