/** Sets up the cluster of a plan, with its data and its memory limit, in the same way for every server. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { encodeTxnRequest } from '#core/gen/rpc.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { FaultyDisks } from '../../support/faulty-disk.ts';
import type { Command } from '../../support/server-process.ts';
import type { ClusterMember } from '../../support/test-cluster.ts';
import { inTurn, type Keys, TXN, VALUE } from './calls.ts';
import { frame, GrpcConnection, OK, type Target } from './clients.ts';
import { LimitedCluster, type LimitedClusterOptions, MIB, RECOVERY_MS } from './cluster.ts';
import { keysOfLargestWrite } from './follower.ts';
import { DATA } from './loads.ts';
import type { Plan } from './plan.ts';
import { keysOf } from './programs.ts';

/** A busy machine must not cause an election, and the loads must not reach the quota. */
const FLAGS = ['--election-timeout=10000', `--quota-backend-bytes=${8 * 1024 ** 3}`];
const AMPLE_MIB = 4096;
/** How long a member may take to notice a new limit. */
const RESIZE_MS = 15_000;
const TXN_OPS_MAX = 128;

/** The cluster did not accept the data that the loads need. */
export class FillError extends Error {}

export interface Stage {
  readonly cluster: LimitedCluster;
  readonly disks: FaultyDisks | undefined;
  readonly tls: LimitedClusterOptions['tls'];
  readonly logDir: string;
  readonly targetOf: (member: ClusterMember) => Target;
}

export async function withStage<T>(
  plan: Plan,
  command: Command,
  logDir: string,
  body: (stage: Stage) => Promise<T>,
): Promise<T> {
  const { members, memoryMib, initialMib, conditions } = plan;
  const folder = new CertificateFolder();
  const disks = conditions.includes('slow-disk') ? new FaultyDisks() : undefined;
  // Large data has grown over time. Written at once, it would stay in etcd's log, and etcd would fail as a control.
  const grown = plan.loads.flatMap((load) => keysOf(load, memoryMib));
  let cluster: LimitedCluster | undefined;
  try {
    mkdirSync(logDir, { recursive: true });
    const authority = conditions.includes('tls') ? await folder.authority('cluster') : undefined;
    const tls = authority && { authority, issued: await authority.issue('member') };
    const hasBackup = conditions.includes('backup') && command.kind === 'quorate';
    const flags = [...FLAGS, ...(hasBackup ? [`--backup-to=file://${join(folder.dir, 'backup')}`] : [])];
    // The burdened follower must need a snapshot after its pause, in which it misses twice as many entries. The other
    // follower must not, because its clients' writes would time out.
    if (conditions.includes('stalled-clients')) flags.push(`--snapshot-catchup-entries=${Math.ceil(memoryMib / 8)}`);
    const first =
      grown.length > 0
        ? {
            memoryBytes: AMPLE_MIB * MIB,
            firstFlags: ['--snapshot-count=10', ...(members === 1 ? ['--election-timeout=1000'] : [])],
          }
        : { memoryBytes: initialMib * MIB, firstFlags: [] };
    cluster = await LimitedCluster.launch({ command, members, flags, logDir, tls, disks, ...first });
    const secureContext = authority && createSecureContext({ ca: authority.cert });
    const targetOf = ({ server }: ClusterMember): Target => ({ url: server.clientUrl, secureContext });
    const stage = { cluster, disks, tls, logDir, targetOf };
    const data = [...DATA, ...(conditions.includes('stalled-clients') ? keysOfLargestWrite(memoryMib) : [])];
    if (grown.length > 0) {
      await fill(stage, [...grown, ...data]);
      await cluster.restart(initialMib * MIB);
    }
    if (initialMib !== memoryMib) await resize(cluster, memoryMib * MIB);
    if (grown.length === 0) await fill(stage, data);
    return await body(stage);
  } finally {
    await cluster?.stop();
    disks?.remove();
    folder.remove();
  }
}

async function fill({ cluster, targetOf }: Stage, data: readonly Keys[]): Promise<void> {
  const connection = new GrpcConnection(targetOf(await cluster.leader(RECOVERY_MS)));
  try {
    for (const [prefix, count, bytes] of data) {
      const perTxn = Math.min(TXN_OPS_MAX, Math.floor(VALUE.length / bytes));
      await inTurn(Math.ceil(count / perTxn), 3, async (txn) => {
        const first = txn * perTxn;
        const success = Array.from({ length: Math.min(perTxn, count - first) }, (_, at) => ({
          requestPut: { key: Buffer.from(`${prefix}${first + at}`), value: VALUE.subarray(0, bytes) },
        }));
        const status = await connection.call(TXN, frame(encodeTxnRequest({ success })));
        if (status !== OK) throw new FillError(`cannot write ${prefix}: ${status}`);
      });
    }
  } finally {
    connection.close();
  }
}

/** Waits for the members that have a memory plan to change it. If one does not, the loads show the consequence. */
async function resize(cluster: LimitedCluster, memoryBytes: number): Promise<void> {
  const planned = async (member: ClusterMember): Promise<number | undefined> =>
    (await cluster.samples(member, 'quorate_memory_planned_bytes')).get('clients');
  const before = await Promise.all(cluster.members.map(planned));
  await cluster.setLimit(memoryBytes);
  const endMs = performance.now() + RESIZE_MS;
  for (const [at, member] of cluster.members.entries()) {
    while (before[at] !== undefined && performance.now() < endMs && (await planned(member)) === before[at])
      await sleep(500);
  }
}
