import { expect, test } from 'vitest';
import { BdpEstimator } from '../../../bench/load/bdp-estimator.ts';
import { ClientStream } from '../../../bench/load/client-stream.ts';
import { grpcFrame } from '../../../bench/load/grpc-frame.ts';

const WINDOW = 65_535;

test('the BDP estimator doubles a sample that nearly fills the window at peak bandwidth, up to 16 MiB', () => {
  const estimator = new BdpEstimator();
  const sample = (bytes: number, ms: number): number => {
    expect([estimator.onData(1, WINDOW, 0), estimator.onData(bytes - 1, WINDOW, 0)]).toEqual([true, false]);
    return estimator.onPingAck(WINDOW, ms);
  };
  expect(sample(10_000, 1)).toBe(WINDOW);
  expect(sample(60_000, 1)).toBe(120_000);
  expect(sample(WINDOW, 50)).toBe(WINDOW);
  expect(sample(10e6, 1)).toBe(2 ** 24);
  expect(estimator.onData(1, 2 ** 24, 0)).toBe(false);
});

test('a stream sends a window update after 25% of its window, and a single one for a large message', () => {
  const stream = new ClientStream(1, { collect: false, onMessage: () => {}, onEnd: () => {} }, 0);
  const receive = (bytes: Uint8Array): number => {
    stream.consume(Buffer.from(bytes));
    return stream.takeWindowUpdate(WINDOW);
  };
  const [small, large] = [grpcFrame(new Uint8Array(9995)), grpcFrame(new Uint8Array(200_000))];
  expect([small, small].map(receive)).toEqual([0, 20_000]);
  expect([large.subarray(0, 100), large.subarray(100, 90_000), large.subarray(90_000)].map(receive)).toEqual([
    200_000, 0, 0,
  ]);
});
