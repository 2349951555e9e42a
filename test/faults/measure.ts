/**
 * Measures the write outage after the leader is stopped or killed, for quorate and for etcd.
 *
 *   node test/faults/measure.ts [--rounds 10] [--members 3] [--target quorate|etcd|both] [--election-timeout 1000]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { withBundle } from '../support/quorate-process.ts';
import { etcdBinDir, NO_ETCD } from '../support/real-etcd.ts';
import type { ServerKind } from '../support/server-process.ts';
import { FaultCluster } from './cluster.ts';
import { type Failover, measureFailover, formatFailovers } from './failover.ts';
import { OpenNetwork } from '../support/network/open-network.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '10' },
    members: { type: 'string', default: '3' },
    target: { type: 'string', default: 'both' },
    'heartbeat-interval': { type: 'string', default: '100' },
    'election-timeout': { type: 'string', default: '1000' },
  },
});

async function measure(kind: ServerKind): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-hand-over-'));
  const cluster = await new FaultCluster({
    kind,
    members: Number(values.members),
    network: new OpenNetwork(),
    heartbeatMs: Number(values['heartbeat-interval']),
    electionMs: Number(values['election-timeout']),
    directory,
  }).start();
  try {
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      const failovers: Failover[] = [];
      for (let round = 0; round < Number(values.rounds); round++)
        failovers.push(await measureFailover(cluster, signal));
      console.log(`${kind}, ${signal} of the leader: ${formatFailovers(failovers)}`);
      const counts = new Map<string, number>();
      for (const error of failovers.flatMap(({ failures }) => failures))
        counts.set(error, (counts.get(error) ?? 0) + 1);
      console.log(`  failed: ${[...counts].map(([error, count]) => `${count} x ${error}`).join('; ') || 'none'}`);
    }
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

async function main(): Promise<void> {
  for (const kind of ['quorate', 'etcd'] as const) {
    if (values.target !== 'both' && values.target !== kind) continue;
    if (kind === 'etcd' && etcdBinDir() === undefined) console.log(`without etcd: ${NO_ETCD}`);
    else await measure(kind);
  }
}

await withBundle(main);
