/** Injects the faults that strike a running cluster. cluster.ts applies those of the configuration. */
import { copyFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '#core/base/assert.ts';
import { CLEAR } from '../support/network/network.ts';
import type { RawClient } from '../support/raw-client.ts';
import { until } from '../support/until.ts';
import type { Cluster, Member } from './cluster.ts';
import type { FaultName } from './plan.ts';

/** The state of the injected faults that the trials need. */
export interface Injected {
  /** Members that run but do not respond. */
  readonly hanging: Member[];
  /** Set while all disks are slow. Ends that, and resolves to the shortest duration of a write meanwhile. */
  endSlowDisks?: () => Promise<number>;
}

/** Enough fast writes to keep the slow syncs during one doctor run below 1% of all syncs. */
const FAST_WRITES = 2500;
const FAST_MS_MAX = 120_000;

type Inject = (cluster: Cluster, target: Member, injected: Injected) => unknown;

const INJECT: Partial<Record<FaultName, Inject>> = {
  split: async (cluster, target) => {
    await stop(target);
    for (const other of cluster.members) if (other !== target) cut(cluster, target, other);
    await target.server.restart(['--force-new-cluster']);
    await cluster.read(target);
  },
  'cut-followers': (cluster) => cut(cluster, cluster.members[1] as Member, cluster.members[2] as Member),
  'certificate-without-key': async (cluster, target) => {
    const renewed = await (await cluster.folder.authority('renewal')).issue('renewed');
    copyFileSync(renewed.certFile, cluster.configOf(target).clientCertificate.certFile);
  },
  'ca-file-emptied': (cluster, target) => writeFileSync(cluster.configOf(target).caFile, ''),
  'peer-certificate-of-other-ca': async ({ folder }, { name }) =>
    (await folder.authority('other')).issue(`${name}-peer`),
  'backup-key-removed': (cluster, target) => rmSync(cluster.configOf(target).backupKeyFile),
  'slow-disks': slowDown,
  'backup-emptied': ({ backupDir }) => {
    for (const name of readdirSync(backupDir)) rmSync(join(backupDir, name), { recursive: true, maxRetries: 10 });
  },
  'snapshot-removed': ({ backupDir }) => {
    for (const generation of readdirSync(backupDir)) {
      const snapshots = readdirSync(join(backupDir, generation)).filter((name) => name.startsWith('snapshot-'));
      for (const name of snapshots) rmSync(join(backupDir, generation, name));
    }
  },
  'wal-deleted': async (_, { server }) => {
    rmSync(join(server.dataDir, 'member/wal'), { recursive: true, maxRetries: 10 });
    await until('the member notices', () => server.logTail().includes('the WAL of this member was deleted'));
  },
  'member-down': (_, { server }) => server.kill(),
  'member-hangs': (_, target, { hanging }) => {
    target.server.signal('SIGSTOP');
    hanging.push(target);
  },
};

export async function injectFaults(cluster: Cluster): Promise<Injected> {
  const injected: Injected = { hanging: [] };
  for (const [name, at] of cluster.plan.faults) await INJECT[name]?.(cluster, cluster.members[at] as Member, injected);
  return injected;
}

export async function stop({ server }: Member): Promise<void> {
  server.signal('SIGTERM');
  // etcd waits for seconds if it cannot transfer its leadership.
  const force = setTimeout(() => void server.kill(), 2000);
  await server.exited();
  clearTimeout(force);
}

export function reconnectFollowers({ plan: { faults }, network }: Cluster): void {
  if (!faults.has('cut-followers') || faults.has('split')) return;
  network.set('m2', 'm3', CLEAR);
  network.set('m3', 'm2', CLEAR);
}

function cut({ network }: Cluster, a: Member, b: Member): void {
  network.set(a.name, b.name, { ...CLEAR, blocked: 'drop' });
  network.set(b.name, a.name, { ...CLEAR, blocked: 'drop' });
  network.cut(a.name, b.name);
}

/** The disks are fast at first. A client then keeps writing. Resolves once its first slow write is complete. */
async function slowDown(cluster: Cluster, _target: Member, injected: Injected): Promise<void> {
  const first = cluster.members[0] as Member;
  const endMs = performance.now() + FAST_MS_MAX;
  const writeFast = async (client: RawClient): Promise<void> => {
    for (let i = 0; i < FAST_WRITES && performance.now() < endMs; i++) await client.put({ key: 'load', value: '' });
  };
  await cluster.call(first, writeFast).catch(() => {});
  const ends = cluster.members.map(({ name }) => must(cluster.disks, 'faulty disks').inject(name, 'slow'));
  const durations: number[] = [];
  let isSlow = true;
  const write = async (): Promise<void> => {
    const startMs = performance.now();
    await cluster.call(first, (client) => client.put({ key: 'load', value: '' }));
    if (isSlow) durations.push(performance.now() - startMs);
  };
  await write().catch(() => {});
  const load = (async (): Promise<void> => {
    // Another fault may end the writes.
    // oxlint-disable-next-line no-unmodified-loop-condition
    while (isSlow) await write();
  })().catch(() => {});
  injected.endSlowDisks = async () => {
    isSlow = false;
    for (const end of ends) end();
    await load;
    return Math.min(...durations);
  };
}
