/** Plain HTTP over HTTP/2 on the client port: unlimited concurrent requests to the endpoints and the JSON gateway. */
import { F, block, headers } from '../../support/h2-frames.ts';
import type { Attack } from '../attack.ts';
import { flood } from '../flood.ts';
import {
  GREETING,
  GREETING_WITHOUT_WINDOW,
  GREETING_WITH_ALL_WINDOWS,
  batch,
  dataFrames,
  reset,
  streamId,
} from '../grpc-wire.ts';

const NOT_ON_ETCD = 'without TLS, etcd refuses plain HTTP over HTTP/2';
const LARGE_RANGE = JSON.stringify({
  key: Buffer.from('large/').toString('base64'),
  range_end: Buffer.from('large0').toString('base64'),
});

function get(n: number, path: string): Buffer {
  const fields = block(path, { ':method': 'GET', 'content-type': undefined });
  return headers(streamId(n), fields, F.EndHeaders | F.EndStream);
}

function post(n: number, path: string, body: string | Uint8Array, lastFlags: number = F.EndStream): Buffer {
  const head = headers(streamId(n), block(path, { 'content-type': 'application/json' }));
  return Buffer.concat([head, ...dataFrames(streamId(n), Buffer.from(body), lastFlags)]);
}

const ATTACKS: readonly Attack[] = [
  {
    name: 'h2-metrics',
    what: 'GET /metrics over HTTP/2, 100 requests per write',
    run: (run) =>
      flood(run, {
        connections: 8,
        greeting: GREETING_WITH_ALL_WINDOWS,
        reads: true,
        next: (step) => batch(step, 100, (n) => get(n, '/metrics')),
      }),
  },
  {
    name: 'h2-metrics-unread',
    what: 'GET /metrics over HTTP/2 without reading any response',
    limits: { memoryMb: 1500 },
    run: (run) =>
      flood(run, {
        connections: 8,
        greeting: GREETING_WITHOUT_WINDOW,
        reads: true,
        next: (step) => batch(step, 100, (n) => get(n, '/metrics')),
      }),
  },
  {
    name: 'h2-health-resets',
    what: 'GET /health over HTTP/2, each stream reset immediately',
    run: (run) =>
      flood(run, {
        connections: 8,
        greeting: GREETING,
        reads: true,
        next: (step) => batch(step, 200, (n) => Buffer.concat([get(n, '/health'), reset(n)])),
      }),
  },
  {
    name: 'h2-slow-bodies',
    what: 'HTTP/2 request bodies that stall after 1 MB, on as many streams as possible',
    limits: { memoryMb: 1500 },
    run: (run) => {
      const begun = `{"key":"${'a'.repeat(1_000_000)}`;
      return flood(run, {
        connections: 8,
        greeting: GREETING,
        reads: true,
        next: (step) => post(step, '/v3/kv/put', begun, 0),
      });
    },
  },
  {
    name: 'h2-gateway-slow-list',
    what: '16 MB ranges through the gateway over HTTP/2, without reading the responses',
    largeKeys: 16,
    limits: { memoryMb: 1500 },
    run: (run) =>
      flood(run, {
        connections: 10,
        greeting: GREETING_WITH_ALL_WINDOWS,
        next: (step) => (step < 20 ? post(step, '/v3/kv/range', LARGE_RANGE) : undefined),
        pauseMs: 5,
      }),
  },
  {
    name: 'h2-locks',
    what: 'as many indefinitely blocking HTTP/2 requests as possible',
    limits: { memoryMb: 1500 },
    run: (run) =>
      flood(run, {
        connections: 4,
        greeting: GREETING,
        reads: true,
        next: (step) => batch(step, 200, (n) => post(n, '/v3/lock/lock', '{"name":"bG9jaw=="}')),
      }),
  },
];

export const HTTP_OVER_HTTP2_ATTACKS: readonly Attack[] = ATTACKS.map((attack) => ({
  ...attack,
  notOnEtcd: NOT_ON_ETCD,
}));
