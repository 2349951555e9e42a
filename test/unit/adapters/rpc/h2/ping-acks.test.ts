import { expect, it } from 'vitest';
import { BDP_ACK_DELAY_MS, BDP_PING, PingAcks } from '#adapters/rpc/h2/ping-acks.ts';
import { BdpEstimator } from '../../../../../bench/load/bdp-estimator.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const KEEPALIVE_PING = new Uint8Array(8);
const EVENT_BYTES = 30_000;

function setUp() {
  const clock = new ManualClock();
  const sent: Uint8Array[] = [];
  return { clock, sent, acks: new PingAcks(clock, (payload) => void sent.push(payload)) };
}

/**
 * The bytes by which grpc-go's model falls behind a watch. A calm second with a round trip of 0.25 ms is followed by 5 s
 * of 10 MB/s with a round trip of 50 ms. Each round trip carries at most one window.
 */
function backlogAfterOverload(ping: Uint8Array): number {
  const { clock, sent, acks } = setUp();
  const estimator = new BdpEstimator();
  let windowBytes = 65_535;
  let backlogBytes = 0;
  const roundTrip = (ms: number, newBytes: number): void => {
    const bytes = Math.min(backlogBytes + newBytes, windowBytes);
    backlogBytes += newBytes - bytes;
    if (bytes > 0 && estimator.onData(bytes, windowBytes, clock.monotonicMs())) acks.acknowledge(ping);
    clock.advance(ms);
    if (sent.pop() !== undefined) windowBytes = estimator.onPingAck(windowBytes, clock.monotonicMs());
  };
  for (let n = 0; n < 4000; n++) roundTrip(0.25, n % 200 === 0 ? EVENT_BYTES : 0);
  for (let n = 0; n < 100; n++) roundTrip(50, 500_000);
  return backlogBytes;
}

it("grpc-go's window keeps up with an overloaded member only if its PINGs are acknowledged late", () => {
  expect(backlogAfterOverload(BDP_PING)).toBe(0);
  expect(backlogAfterOverload(KEEPALIVE_PING)).toBeGreaterThan(40e6);
});

it('delays one acknowledgement at a time, and none of a keepalive PING', () => {
  const { clock, sent, acks } = setUp();
  for (const ping of [BDP_PING, KEEPALIVE_PING, BDP_PING]) acks.acknowledge(ping);
  expect(sent).toEqual([KEEPALIVE_PING, BDP_PING]);
  clock.advance(BDP_ACK_DELAY_MS);
  expect(sent).toEqual([KEEPALIVE_PING, BDP_PING, BDP_PING]);
});

it('sends nothing after the connection has closed', () => {
  const { clock, sent, acks } = setUp();
  acks.acknowledge(BDP_PING);
  acks.stop();
  clock.advance(BDP_ACK_DELAY_MS);
  expect(sent).toEqual([]);
});
