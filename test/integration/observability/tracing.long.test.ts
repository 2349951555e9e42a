/** Distributed tracing: the spans that a collector receives, and that requests do not depend on the collector. */
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdSince, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { targetKinds } from '../../support/target.ts';
import { type CollectedSpan, TraceCollector } from '../../support/trace-collector.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 120_000 });
/** The kind of the spans that represent calls. */
const SERVER = 2;
const PARENT = '0af7651916cd43dd8448eb211c80319c';

// The modules that only tracing loads must also be found from a bundle.
withBundleForFile();

const started: { stop(): Promise<void> | void }[] = [];
afterAll(async () => {
  await Promise.all(started.splice(0).map(async (server) => server.stop()));
});

/** Uses the former flag names, which every release accepts. */
function flags(address: string, perMillion: number): string[] {
  const prefix = '--experimental-distributed-tracing';
  return [
    '--experimental-enable-distributed-tracing',
    `${prefix}-address=${address}`,
    `${prefix}-instance-id=m1`,
    `${prefix}-sampling-rate=${perMillion}`,
  ];
}

async function serve(kind: 'etcd' | 'quorate', address: string, perMillion: number, more: string[] = []) {
  const options = { flags: [...flags(address, perMillion), ...more], readyTimeoutMs: 60_000 };
  const server = await (kind === 'etcd' ? startEtcd : startQuorate)(options);
  const client = new RawClient(server.endpoint);
  started.push(server, { stop: () => client.close() });
  return { server, client };
}

async function collector(): Promise<TraceCollector> {
  const collecting = await TraceCollector.start();
  started.push(collecting);
  return collecting;
}

/** Makes one request of each kind, and returns the ID of the lease that it granted. */
async function everyRequest(client: RawClient): Promise<bigint> {
  await client.put({ key: 'a', value: 'b' });
  await expect(client.put({ key: '', value: 'b' })).rejects.toThrow('key is not provided');
  await client.range({ key: 'a', range_end: 'b', limit: 4, revision: 2 });
  await client.unary('etcdserverpb.KV', 'DeleteRange', { key: 'a', range_end: 'b' });
  await client.unary('etcdserverpb.KV', 'Txn', {
    compare: [{ key: 'c', target: 'VERSION', version: 0 }],
    success: [{ request_put: { key: 'a', value: 'b' } }],
    failure: [{ request_range: { key: 'z' } }],
  });
  await client.compact({ revision: 2 });
  const { ID } = await client.leaseGrant({ TTL: 100 });
  const renewals = client.leaseKeepAlive();
  renewals.send({ ID });
  await renewals.next();
  renewals.cancel();
  await client.leaseRevoke(ID);
  const stream = client.rangeStream({ key: 'a', range_end: 'b' });
  await stream.next();
  const watch = client.watch();
  watch.send({ create_request: { key: 'a', range_end: '\0', start_revision: 3, prev_kv: true } });
  await watch.next();
  watch.cancel();
  return ID;
}

/** The spans that everyRequest produces: the call, its child span and that span's attributes. */
function innerSpans(id: string): [string, string, Record<string, unknown>][] {
  const range = { range_begin: 'a', range_end: 'b' };
  const txn = {
    compare_first_key: 'c',
    success_first_key: 'a',
    success_first_type: 'put',
    success_first_lease: '0',
    compare_len: '1',
    success_len: '1',
    failure_len: '1',
    read_only: false,
  };
  const watch = { key: 'a', range_end: '', start_rev: '3', progress_notify: false, prev_kv: true, fragment: false };
  return [
    ['Put', 'put', { key: 'a' }],
    ['Range', 'range', { ...range, rev: '2', limit: '4', count_only: false, keys_only: false }],
    ['DeleteRange', 'delete_range', range],
    ['Txn', 'txn', txn],
    ['Compact', 'compact', { is_physical: false, rev: '2' }],
    ['LeaseGrant', 'lease_grant', { id, ttl: '100' }],
    ['LeaseKeepAlive', 'lease_renew', { id }],
    ['LeaseRevoke', 'lease_revoke', { id }],
    ['RangeStream', 'range_streaming', { ...range, rev: '0', limit: '0', count_only: false }],
    ['Watch', 'watch', watch],
  ];
}

const get = (client: RawClient, key: string, metadata: Record<string, string> = {}): Promise<unknown> =>
  client.unary('etcdserverpb.KV', 'Range', { key }, { metadata });

// These tests are slow because spans are exported in batches every five seconds.
describe.concurrent.each(targetKinds())('tracing on %s', (kind) => {
  test('exports one span per call, with its parent, its status and the serving instance', async () => {
    const collecting = await collector();
    const { client, server } = await serve(kind, collecting.address, 1_000_000);
    await client.put({ key: 'a', value: 'b' });
    await expect(client.put({ key: '', value: 'b' })).rejects.toThrow('key is not provided');
    await get(client, 'a', { traceparent: `00-${PARENT}-b7ad6b7169203331-01`, tracestate: 'x=y' });
    await get(client, 'a', { traceparent: `00-${PARENT.replace('0', '1')}-b7ad6b7169203331-00` });
    const watch = client.watch();
    watch.send({ create_request: { key: 'a' } });
    await watch.next();
    watch.cancel();
    const calls = (): CollectedSpan[] => collecting.spans.filter(({ kind: of }) => of === SERVER);
    await until('four spans', () => Promise.resolve(calls().length >= 4));
    expect(
      calls()
        .map(({ name }) => name)
        .sort(),
    ).toEqual(['etcdserverpb.KV/Put', 'etcdserverpb.KV/Put', 'etcdserverpb.KV/Range', 'etcdserverpb.Watch/Watch']);
    for (const span of calls()) {
      expect(span).toMatchObject({
        status: { code: 0 },
        resource: { 'service.name': 'etcd', 'service.instance.id': 'm1' },
      });
      expect(span.traceId).toMatch(/^[0-9a-f]{32}$/);
      expect(span.durationMs).toBeGreaterThan(0);
    }
    expect(collecting.named('etcdserverpb.KV/Range')).toMatchObject([
      { traceId: PARENT, parentSpanId: 'b7ad6b7169203331', traceState: 'x=y' },
    ]);
    if (kind === 'quorate') {
      expect(collecting.named('etcdserverpb.KV/Put').map(({ attributes }) => attributes)).toEqual(
        ['0', '3'].map((code) => ({
          'rpc.system': 'grpc',
          'rpc.service': 'etcdserverpb.KV',
          'rpc.method': 'etcdserverpb.KV/Put',
          'net.sock.peer.addr': '127.0.0.1',
          'net.sock.peer.port': expect.stringMatching(/^\d+$/) as string,
          'rpc.grpc.status_code': code,
          'rpc.system.name': 'grpc',
          'server.address': '127.0.0.1',
          'server.port': new URL(server.clientUrl).port,
          'rpc.response.status_code': code === '0' ? 'OK' : 'INVALID_ARGUMENT',
        })),
      );
    }
  });

  test('with a sampling rate of 0, exports only the calls that the client traces', async () => {
    const collecting = await collector();
    const { client } = await serve(kind, collecting.address, 0);
    for (let i = 0; i < 5; i++) await get(client, 'a');
    await get(client, 'a', { traceparent: `00-${PARENT}-b7ad6b7169203331-01` });
    await until('a span', () => Promise.resolve(collecting.named('etcdserverpb.KV/Range').length > 0));
    expect(collecting.named('etcdserverpb.KV/Range')).toHaveLength(1);
    expect(new Set(collecting.spans.map(({ traceId }) => traceId))).toEqual(new Set([PARENT]));
  });

  const hasInner = kind === 'quorate' || !lacks(etcdSince('3.7'));
  test.skipIf(!hasInner)("exports a child span for the operation within each call's span", async () => {
    const collecting = await collector();
    const { client } = await serve(kind, collecting.address, 1_000_000);
    const ID = await everyRequest(client);
    await until('the last span', () => Promise.resolve(collecting.named('etcdserverpb.Watch/Watch').length > 0));
    const calls = new Map(collecting.spans.map(({ spanId, name }) => [spanId, name.split('/')[1]]));
    const inner = collecting.spans
      .filter(({ kind: of }) => of !== SERVER)
      .map(({ name, attributes, parentSpanId }) => [calls.get(parentSpanId), name, attributes]);
    const byName = ([, a]: unknown[], [, b]: unknown[]): number => String(a).localeCompare(String(b));
    expect(inner.sort(byName)).toEqual(innerSpans(String(ID)).sort(byName));
  });
});

test('neither a span nor the log of slow requests decodes a txn that is too large', async () => {
  const collecting = await collector();
  const logsAll = ['--warning-unary-request-duration=1ns'];
  const { client, server } = await serve('quorate', collecting.address, 1_000_000, logsAll);
  const txn = (key: string, length: number): Promise<unknown> =>
    client.unary('etcdserverpb.KV', 'Txn', { compare: Array.from({ length }, () => ({ key })) });
  await expect(txn('refused', 129)).rejects.toThrow('too many operations');
  await expect(txn('refused', 30_000)).rejects.toThrow('more than 20000 fields');
  await txn('served', 128);

  // The last txn's span and line follow those of the others.
  const keys = (): unknown[] => collecting.named('txn').map(({ attributes }) => attributes['compare_first_key']);
  const lines = (): string[] => server.logTail(1000).match(/"request stats".*KV\/Txn.*$/gm) ?? [];
  await until('the last txn', async () => keys().includes('served') && lines().some((line) => line.includes('served')));
  expect(keys()).toEqual(['served']);
  expect(lines()).toEqual([expect.stringContaining('served')]);
});

describe('a member serves 6,000 traced requests and stops promptly with a trace collector', () => {
  const REQUESTS = 6000;

  async function expectServes(server: ServerProcess, client: RawClient): Promise<void> {
    // More spans than the queue holds.
    for (let done = 0; done < REQUESTS; done += 500) {
      await Promise.all(Array.from({ length: 500 }, () => get(client, 'a')));
    }
    expect((await client.put({ key: 'a', value: 'b' })).header.revision).toBeGreaterThan(1n);
    const begunMs = performance.now();
    server.signal('SIGTERM');
    await server.exited();
    expect(performance.now() - begunMs).toBeLessThan(20_000);
  }

  test('that is not listening', async () => {
    const { server, client } = await serve('quorate', '127.0.0.1:1', 1_000_000);
    await expectServes(server, client);
  });

  test('that accepts connections and never responds', async () => {
    const sockets = new Set<Socket>();
    const silent = createServer((socket) => {
      sockets.add(socket);
      socket.on('error', () => {});
    });
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    started.push({
      stop: () => {
        for (const socket of sockets) socket.destroy();
        silent.close();
      },
    });
    const { port } = silent.address() as AddressInfo;
    const { server, client } = await serve('quorate', `127.0.0.1:${port}`, 1_000_000);
    await expectServes(server, client);
  });
});
