/** Frame buffers are reused, even if a socket consumes them later, as over TLS. */
import type { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { BLOCK_BYTES, FramedBlock } from '#core/base/framed-block.ts';
import { SeededRandom } from '#core/base/random.ts';
import { shareAmong } from '#core/base/shared-memory.ts';
import { FrameWriter } from '#adapters/rpc/h2/frame-writer.ts';
import { Outbound } from '#adapters/rpc/h2/outbound.ts';
import { BufferList } from '#adapters/rpc/transport.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const memory = new MemoryPool(new ManualClock());

/** Consumes its input in the next event-loop iteration. */
class LateSocket {
  writableLength = 0;
  readonly buffers = new Set<ArrayBufferLike>();

  write(bytes: Buffer): boolean {
    this.writableLength += bytes.length;
    this.buffers.add(bytes.buffer);
    return true;
  }

  cork(): void {}

  uncork(): void {}
}

test('frame buffers are reused with a socket that consumes its bytes later', () => {
  const socket = new LateSocket();
  const writer = new FrameWriter();
  for (let i = 0; i < 1000; i++) {
    writer.message(1, 0, new Uint8Array(100), undefined);
    writer.flushTo(socket as unknown as Socket);
    socket.writableLength = 0;
  }
  expect(socket.buffers.size).toBeLessThan(5);
});

test('an idle connection keeps no frame buffer once its last write has completed', () => {
  const buffers = new Set<ArrayBufferLike>();
  for (let i = 0; i < 100; i++) {
    let onWritten: (() => void) | undefined;
    const socket = {
      writableLength: 0,
      write(bytes: Buffer, done?: () => void): void {
        socket.writableLength = bytes.length;
        buffers.add(bytes.buffer);
        onWritten = done;
      },
    };
    const writer = new FrameWriter();
    writer.message(1, 0, new Uint8Array(100), undefined);
    writer.flushTo(socket as unknown as Socket);
    socket.writableLength = 0;
    onWritten?.();
  }
  expect(buffers.size).toBe(1);
});

test('a buffer is not reused while the socket still holds it', () => {
  const socket = new LateSocket();
  const writer = new FrameWriter();
  for (let i = 0; i < 100; i++) {
    writer.message(1, 0, new Uint8Array(100).fill(i), undefined);
    writer.flushTo(socket as unknown as Socket);
  }
  expect(socket.buffers.size).toBe(100);
  for (const buffer of socket.buffers) expect(buffer.byteLength).toBeGreaterThan(0);
});

test.each([10, 3000, 16_000])('a write of %d bytes holds little more memory than that', (bytes) => {
  const socket = new LateSocket();
  const writer = new FrameWriter();
  writer.windowUpdate(0, 1);
  expect(writer.target.length).toBeLessThanOrEqual(512);
  writer.message(1, 0, new Uint8Array(bytes), undefined);
  writer.flushTo(socket as unknown as Socket);
  expect(Array.from(socket.buffers, ({ byteLength }) => byteLength < bytes + 2048)).toEqual([true]);
});

/** Reads its input only when the client reads, as the kernel does. */
class SlowSocket extends LateSocket {
  readonly #waiting: Uint8Array[] = [];
  readonly #read: Buffer[] = [];

  override write(bytes: Buffer): boolean {
    this.#waiting.push(bytes);
    return super.write(bytes);
  }

  read(): void {
    for (const bytes of this.#waiting.splice(0)) this.#read.push(Buffer.from(bytes));
    this.writableLength = 0;
  }

  payload(streamId = 1): Buffer {
    const all = Buffer.concat(this.#read);
    const payloads: Buffer[] = [];
    for (let at = 0; at < all.length; at += 9 + all.readUIntBE(at, 3)) {
      expect(all.readUInt32BE(at + 5)).toBe(streamId);
      payloads.push(all.subarray(at + 9, at + 9 + all.readUIntBE(at, 3)));
    }
    return Buffer.concat(payloads);
  }
}

test('frames of any size stay intact while their buffers grow and pass between connections', () => {
  const source = Buffer.from(new Uint8Array(20_000).map((_, at) => at % 251));
  for (let seed = 1; seed <= 50; seed++) {
    const random = new SeededRandom(seed);
    const clients = [true, true, false, false].map((zeroCopy) => ({
      writer: new FrameWriter({ zeroCopy }),
      socket: new SlowSocket(),
      sent: [] as Buffer[],
    }));
    for (let step = 0; step < 400; step++) {
      const { writer, socket, sent } = clients[random.below(clients.length)]!;
      const payload = source.subarray(step, step + random.below(4 ** (3 + random.below(5))));
      if (random.below(40) === 0) writer.prepareFor(random.below(600_000));
      writer.beginData(1, 0, payload.length);
      writer.writeOwned(payload);
      sent.push(payload);
      if (random.below(seed) === 0) writer.flushTo(socket as unknown as Socket);
      if (random.below(8) === 0) socket.read();
    }
    for (const { writer, socket, sent } of clients) {
      writer.flushTo(socket as unknown as Socket);
      socket.read();
      expect(socket.payload().equals(Buffer.concat(sent)), `seed ${seed}`).toBe(true);
    }
  }
});

test('a shared response reaches clients of any speed intact, and is freed after the last one', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = new SeededRandom(seed);
    const segments = Array.from({ length: 6 }, () =>
      new Uint8Array(17_000 + random.below(50_000)).map((_, at) => at % 251),
    );
    const expected = Buffer.concat(segments);
    const clients = [true, true, false].map((zeroCopy) => {
      const outbound = new Outbound(memory);
      const message = new BufferList(segments, true);
      outbound.pushPrefix(message.length);
      outbound.pushSegments(message, memory.reads);
      return { zeroCopy, outbound, writer: new FrameWriter({ zeroCopy }), socket: new SlowSocket() };
    });
    for (const piece of segments) shareAmong(piece, clients.length);
    while (clients.some(({ outbound }) => outbound.bytes > 0)) {
      const { outbound, writer, socket } = clients[random.below(clients.length)] as (typeof clients)[number];
      for (let frames = 2 + random.below(8); frames > 0 && outbound.bytes > 0; frames--) {
        const bytes = Math.min(outbound.bytes, 16_384, 1 + random.below(40_000));
        writer.beginData(1, 0, bytes);
        outbound.take(bytes, writer);
      }
      writer.flushTo(socket as unknown as Socket);
      if (random.below(2) === 0) socket.read();
    }
    for (const { zeroCopy, writer, socket } of clients) {
      socket.read();
      writer.releaseInFlight();
      expect(socket.payload().subarray(5).equals(expected), `seed ${seed}`).toBe(true);
      expect(segments.some(({ buffer }) => socket.buffers.has(buffer))).toBe(zeroCopy);
    }
    expect(segments.filter(({ length }) => length > 0)).toHaveLength(0);
  }
});

test.each([true, false])(
  'a shared response block is written in place to one socket at a time, and copied for the others (zero-copy: %s)',
  (zeroCopy) => {
    const { segments } = new FramedBlock(new Uint8Array(BLOCK_BYTES).map((_, at) => at % 251));
    const expected = Buffer.concat(segments);
    shareAmong(segments[0]!, 3);
    const send = (streamId: number) => {
      const [outbound, writer, socket] = [new Outbound(memory), new FrameWriter({ zeroCopy }), new SlowSocket()];
      const message = new BufferList(segments, true);
      outbound.pushPrefix(message.length);
      outbound.pushSegments(message, memory.reads);
      let blockBytes = 0;
      while (outbound.bytes > 0) {
        writer.prepareFor(BLOCK_BYTES);
        const lent = outbound.writeBlock(streamId, 2 ** 30, writer);
        blockBytes += lent;
        if (lent === 0) {
          const bytes = Math.min(outbound.frameBytes, 16_384);
          writer.beginData(streamId, 0, bytes);
          outbound.take(bytes, writer);
        }
        // Over TLS a block is written in place only at the start of a flush.
        if (outbound.bytes > 400_000 || outbound.bytes === 0) writer.flushTo(socket as unknown as Socket);
      }
      const read = (): void => {
        socket.read();
        writer.releaseInFlight();
        expect(socket.payload(streamId).subarray(5).equals(expected)).toBe(true);
      };
      return { hasLent: blockBytes > 0, read };
    };
    const [first, second] = [send(1), send(3)];
    first.read();
    const third = send(5);
    second.read();
    third.read();
    expect([first.hasLent, second.hasLent, third.hasLent]).toEqual([true, false, true]);
  },
);
