import { once } from 'node:events';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { CLEAR, Flow } from '../support/network/flow.ts';

test("a simulated link delivers its queue once its limit is lifted (the fault campaign's seed 9132)", async () => {
  const [source, sink] = [new PassThrough(), new PassThrough()];
  const flow = new Flow(new SeededRandom(1));
  flow.condition = { bytesPerSecond: 1 };
  flow.join(source as unknown as Socket, sink as unknown as Socket, false);
  const sent = once(source, 'data');
  source.write(Buffer.alloc(1000));
  await sent;
  expect(sink.readableLength).toBe(0);
  flow.condition = CLEAR;
  expect(sink.readableLength).toBe(1000);
});
