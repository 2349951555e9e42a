/** HTTP/1.1 on the client port: the JSON gateway and the other endpoints. */
import { gzipSync } from 'node:zlib';
import type { Attack } from '../attack.ts';
import { flood } from '../flood.ts';

function post(path: string, body: Uint8Array | string, headers = ''): Buffer {
  const bytes = Buffer.from(body);
  const head = `POST ${path} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${bytes.length}\r\n\r\n`;
  return Buffer.concat([Buffer.from(head), bytes]);
}

function bodyFlood(name: string, what: string, make: () => string, more: Partial<Attack> = {}): Attack {
  return {
    name,
    what,
    ...more,
    run: (run) => {
      const bytes = post('/v3/kv/txn', make());
      return flood(run, { connections: 8, next: () => bytes, reads: true });
    },
  };
}

const LARGE_RANGE = JSON.stringify({
  key: Buffer.from('large/').toString('base64'),
  range_end: Buffer.from('large0').toString('base64'),
});

/** A text frame that announces 4,000,000 bytes, masked with zeros. */
const UNFINISHED_MESSAGE = Buffer.concat([
  Buffer.from(
    'GET /v3/kv/range HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
      'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
  ),
  Buffer.of(0x81, 0xff, 0, 0, 0, 0, 0, 0x3d, 0x09, 0x00, 0, 0, 0, 0),
  Buffer.alloc(3_000_000, ' '),
]);

export const HTTP1_ATTACKS: readonly Attack[] = [
  {
    name: 'idle-connections',
    what: '2,000 connections that send nothing',
    run: (run) => flood(run, { connections: 2000 }),
  },
  {
    name: 'half-preface',
    what: '2,000 connections with half of the HTTP/2 preface',
    run: (run) => flood(run, { connections: 2000, greeting: Buffer.from('PRI * HTTP') }),
  },
  {
    name: 'slow-headers',
    what: '500 requests that send header fields slowly and never finish',
    run: (run) =>
      flood(run, {
        connections: 500,
        greeting: Buffer.from('GET /health HTTP/1.1\r\nHost: x\r\n'),
        next: (step) => Buffer.from(`X-${step}: y\r\n`),
        pauseMs: 200,
      }),
  },
  {
    name: 'slow-bodies',
    what: '500 request bodies that stall after 100 kB',
    run: (run) =>
      flood(run, {
        connections: 500,
        greeting: Buffer.concat([
          Buffer.from('POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 2000000\r\n\r\n{"key":"'),
          Buffer.alloc(100_000, 'a'),
        ]),
      }),
  },
  {
    name: 'one-byte-chunks',
    what: 'bodies in chunks of one byte',
    // One socket read contains 10,000 chunks, which Node parses without yielding.
    limits: { worstMs: 15_000 },
    run: (run) => {
      const chunks = Buffer.from('1\r\na\r\n'.repeat(10_000));
      return flood(run, {
        connections: 4,
        greeting: Buffer.from('POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{"k\r\n'),
        next: () => chunks,
      });
    },
  },
  {
    name: 'one-byte-chunks-stream',
    what: 'a watch request sent in chunks of one byte',
    // One socket read contains 10,000 chunks, which Node parses without yielding.
    limits: { worstMs: 15_000 },
    run: (run) => {
      const chunks = Buffer.from('1\r\na\r\n'.repeat(10_000));
      return flood(run, {
        connections: 4,
        greeting: Buffer.from('POST /v3/watch HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{"k\r\n'),
        next: () => chunks,
      });
    },
  },
  {
    name: 'endless-header',
    what: 'an endless header field and an endless URL',
    run: (run) =>
      flood(run, {
        connections: 8,
        greeting: Buffer.from('GET /health?'),
        next: (step) => Buffer.from(step === 0 ? ' HTTP/1.1\r\nX: ' : 'x'.repeat(16_000)),
      }),
  },
  {
    name: 'pipelined-metrics',
    what: 'thousands of pipelined GET /metrics requests',
    run: (run) => {
      const many = Buffer.from('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(1000));
      return flood(run, { connections: 4, next: () => many, reads: true });
    },
  },
  {
    name: 'metrics',
    what: 'GET /metrics on 200 concurrent connections',
    run: (run) => {
      const one = Buffer.from('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n');
      return flood(run, { connections: 200, next: () => one, reads: true, pauseMs: 50 });
    },
  },
  {
    name: 'pipelined-locks',
    what: 'requests pipelined behind one that blocks indefinitely',
    run: (run) => {
      const lock = post('/v3/lock/lock', '{"name":"bG9jaw=="}');
      const many = Buffer.concat(Array.from({ length: 200 }, () => lock));
      return flood(run, { connections: 4, next: () => many, reads: true });
    },
  },
  {
    name: 'gateway-slow-list',
    what: '16 MB ranges through the gateway, without reading the responses',
    largeKeys: 16,
    limits: { memoryMb: 1500 },
    run: (run) => flood(run, { connections: 100, greeting: post('/v3/kv/range', LARGE_RANGE), pauseMs: 5 }),
  },
  {
    name: 'web-socket-messages',
    what: '4 MB WebSocket messages that stall after 3 MB',
    run: (run) => flood(run, { connections: 300, greeting: UNFINISHED_MESSAGE, pauseMs: 5 }),
  },
  {
    name: 'gzip-body',
    what: 'bodies with Content-Encoding: gzip that would decompress to 64 MB',
    run: (run) => {
      const bomb = post('/v3/kv/put', gzipSync(Buffer.alloc(64_000_000)), 'Content-Encoding: gzip\r\n');
      return flood(run, { connections: 8, next: () => bomb, reads: true });
    },
  },
  bodyFlood('deep-json', 'JSON arrays nested 1,000,000 deep', () => '['.repeat(1_000_000)),
  bodyFlood('deep-txn-json', 'a JSON Txn nested 9,000 deep', () => '{"success":[{"requestTxn":'.repeat(9000)),
  bodyFlood('json-tokens', 'a Txn of 500,000 empty operations', () => `{"success":[${'{},'.repeat(499_999)}{}]}`),
  bodyFlood('json-string', 'a value of 2 MB in base64', () => `{"compare":[{"key":"${'a'.repeat(2_600_000)}"}]}`),
  bodyFlood('json-unknown', 'an unknown JSON field of 2 MB', () => `{"nobody":[${'1,'.repeat(1_000_000)}1]}`),
  bodyFlood('json-fields', 'an object of 200,000 fields', () => `{${'"a":1,'.repeat(200_000)}"a":1}`),
  bodyFlood('json-number', 'a number of 2 MB', () => `{"compare":[{"version":${'1'.repeat(2_000_000)}}]}`),
  {
    name: 'too-large-body',
    what: 'endless request bodies',
    run: (run) => {
      const bytes = Buffer.alloc(65_536, 'a');
      return flood(run, {
        connections: 4,
        greeting: Buffer.from('POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n"'),
        next: () => bytes,
      });
    },
  },
];
