/** How much a connection sends per event-loop iteration if its writes complete later, as those of a TLS socket do. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import { WRITE_CHUNK_BYTES } from '#adapters/rpc/h2/socket-capacity.ts';
import type { CallOpener, TransportCall } from '#adapters/rpc/transport.ts';
import { silentLogger } from '#core/ports/logger.ts';
import {
  block,
  data,
  F,
  frame,
  headers,
  message,
  PREFACE,
  settings,
  T,
  uint32,
} from '../../../../support/h2-frames.ts';
import { ManualTimers } from '../../../../support/manual-clock.ts';

const INITIAL_WINDOW_SIZE = 4;
const WINDOW_BYTES = 2 ** 30;
const CHUNK_MS = 1;
const RESPONSE = new Uint8Array(WRITE_CHUNK_BYTES);

interface Peer {
  readonly call: TransportCall;
  readonly chunks: () => number;
}

function rig() {
  const clock = new ManualTimers();
  const calls: TransportCall[] = [];
  const ignore = (): void => {};
  const opener: CallOpener = {
    maxReceiveBytes: 1024,
    open: (_, call) => {
      calls.push(call);
      return { message: ignore, halfClosed: ignore, reset: ignore, drained: ignore };
    },
  };
  const transport = new H2Transport({ opener, clock, logger: silentLogger });
  const completions: (() => void)[] = [];
  const iterate = async (othersMs: number): Promise<void> => {
    clock.advance(othersMs);
    while (completions.length > 0) completions.shift()?.();
    await setImmediate();
  };
  /** Opens a connection with one call. */
  const connect = async (isHalfClosed: boolean): Promise<Peer> => {
    let writtenBytes = 0;
    const socket = new Duplex({
      read: ignore,
      writev: (parts, done) => {
        const bytes = parts.reduce((sum, { chunk }) => sum + (chunk as Buffer).length, 0);
        writtenBytes += bytes;
        clock.advance(CHUNK_MS * Math.round(bytes / WRITE_CHUNK_BYTES));
        completions.push(done);
      },
    });
    onTestFinished(() => void socket.destroy());
    transport.accept(socket as Socket);
    const windows = [settings([INITIAL_WINDOW_SIZE, WINDOW_BYTES]), frame(T.WindowUpdate, 0, 0, uint32(WINDOW_BYTES))];
    const request = [headers(1, block()), data(1, message('hi'), isHalfClosed ? F.EndStream : 0)];
    socket.push(Buffer.concat([PREFACE, ...windows, ...request]));
    while (calls.length === 0) await setImmediate();
    return { call: calls.pop()!, chunks: () => writtenBytes / WRITE_CHUNK_BYTES };
  };
  return { connect, iterate };
}

function fill({ call }: Peer, chunks: number): void {
  while (call.backlogBytes < chunks * WRITE_CHUNK_BYTES) call.sendMessage(RESPONSE);
}

/** The chunks sent in an iteration whose other work takes `othersMs`, on a stream with an endless backlog. */
async function chunksPerIteration(othersMs: number, isHalfClosed: boolean): Promise<number> {
  const { connect, iterate } = rig();
  const peer = await connect(isHalfClosed);
  fill(peer, 200);
  await iterate(othersMs);
  await iterate(othersMs);
  const before = peer.chunks();
  await iterate(othersMs);
  return Math.round(peer.chunks() - before);
}

it.each([
  [0, 4],
  [4, 10],
  [100, 28],
])('after %d ms of other work, a watch stream sends %d chunks of 1 ms', async (othersMs, chunks) => {
  expect(await chunksPerIteration(othersMs, false)).toBe(chunks);
});

it('a large response sends one chunk, however long the other work takes', async () => {
  expect(await chunksPerIteration(8, true)).toBe(1);
});

it('a snapshot, whose backlog stays small, gets half of the time for responses amid a crowd of watchers', async () => {
  const { connect, iterate } = rig();
  const watchers: Peer[] = [];
  for (let i = 0; i < 100; i++) watchers.push(await connect(false));
  const snapshot = await connect(true);
  const run = async (): Promise<number> => {
    const before = snapshot.chunks();
    for (let i = 0; i < 200; i++) {
      for (const peer of [...watchers, snapshot]) fill(peer, 4);
      await iterate(4);
    }
    return snapshot.chunks() - before;
  };
  // It counts as long once it has sent a few megabytes.
  await run();
  expect(await run()).toBeGreaterThan(60);
});
