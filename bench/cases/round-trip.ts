/**
 * Moves data from etcd to quorate through its data directory, and back through a snapshot. Every server on the way must
 * report the same HashKV. The measured server's own tool, quorate or etcdutl, reads and restores the snapshot.
 */
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { decodeHashKVResponse, encodeHashKVRequest } from '#core/gen/rpc.ts';
import { type BenchCase, type CaseContext, cost, MB, type Measurement, type StartServer } from '../case.ts';
import { Client, PATH } from '../load/client.ts';
import { clientTls } from '../load/client-tls.ts';
import { preload } from '../load/preload.ts';
import { KeySpace } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { type Usage, UsageSampler } from '../servers/tool.ts';

export const roundTripCase: BenchCase = {
  name: 'round-trip',
  title: 'data from etcd to quorate and back, with equal hashes',
  isOptIn: true,
  extraTimeMs: 1_800_000,
  run,
};

async function run(context: CaseContext): Promise<Measurement[]> {
  if (clientTls() !== undefined) throw new Error('round-trip runs in plaintext: omit --tls');
  const { roundTripKeys: count, roundTripValueBytes: valueBytes } = context.sizes;
  const source = await context.start({ kind: 'etcd' });
  await preload(source.port, { keys: new KeySpace('round-trip/'), count, valueBytes });
  const expected = await hashOf(source);
  await source.stop();
  const start = async (options: StartServer): Promise<{ server: Server; usage: Usage }> => {
    const sampler = new UsageSampler();
    const server = await context.start({ ...options, onSpawned: (pid) => sampler.watch(pid) });
    assert.deepEqual(await hashOf(server), expected);
    return { server, usage: sampler.stop(server.healthyMs) };
  };

  const file = join(context.dir, 'snapshot.db');
  const migrated = await start({ kind: 'quorate' });
  const sender = new UsageSampler();
  sender.watch(migrated.server.pid);
  const saved = await context.runTool('quorate', [
    'snapshot',
    'save',
    file,
    `--endpoints=127.0.0.1:${migrated.server.port}`,
  ]);
  const sent = sender.stop(saved.ms);
  await migrated.server.stop();

  const measurements: Measurement[] = [];
  const add = (step: string, { ms, cpuSeconds, peakBytes }: Usage): void => {
    measurements.push(cost(step, ms / 1000, 's'), cost(`${step}: CPU time`, cpuSeconds, 's'));
    measurements.push(cost(`${step}: peak memory`, peakBytes / MB, 'MB'));
  };
  if (context.kind === 'quorate') {
    const restarted = await start({});
    await restarted.server.stop();
    add("start on etcd's directory", migrated.usage);
    add('second start', restarted.usage);
    add('snapshot save', saved);
    add('snapshot save, in the server', { ...sent, cpuSeconds: sent.cpuSeconds - migrated.usage.cpuSeconds });
    add('hashkv', await context.runTool('quorate', ['hashkv', file]));
    measurements.push(cost('snapshot size', statSync(file).size / MB, 'MB'));
  }
  add('snapshot status', await context.runTool(context.kind, ['snapshot', 'status', file]));
  add('snapshot restore', await context.restore(file, { dataDir: 'restored' }));
  add("etcd's start on the restored directory", (await start({ kind: 'etcd', dataDir: 'restored' })).usage);
  return measurements;
}

async function hashOf({ port }: Server): Promise<{ hash: number; compactRevision: number }> {
  const client = await Client.open(port);
  const response = await client.unary(PATH.hashKv, encodeHashKVRequest({ revision: 0 })).finally(() => client.close());
  const { hash, compactRevision } = decodeHashKVResponse(response);
  return { hash, compactRevision };
}
