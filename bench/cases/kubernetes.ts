/**
 * The load of a large Kubernetes cluster, in an open loop. bench/README.md describes the workload and the method.
 *
 * A round preloads the store once and runs these phases on it: without a disk limit, with one, after a restart with a cold page
 * cache, and a snapshot with its restore.
 */
import { type BenchCase, cost, inPhase, type Measurement } from '../case.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { floodFigures } from '../kubernetes/flood.ts';
import { CLOUD_DISK } from '../kubernetes/limits.ts';
import { Lister } from '../kubernetes/lister.ts';
import { OpenLoop, type TimedPhase } from '../kubernetes/open-loop.ts';
import { settle } from '../kubernetes/prepare.ts';
import { conditionsOf, type KubernetesOptions, settingsOf } from '../kubernetes/settings.ts';
import { snapshotAndRestore } from '../kubernetes/snapshot-restore.ts';
import { evictFiles } from '../servers/page-cache.ts';
import type { Server } from '../servers/server.ts';
import type { Sizes } from '../sizes.ts';

const COLD_DISK = { readIops: 3000 } as const;
const TIME_PER_FLOOD_OBJECT_MS = 1;

export function kubernetesCase(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase {
  const settings = settingsOf(sizes.kubernetes, options);
  const { profile, warmupMs, durationMs, flood, floodQuota, tenants, lists } = settings;
  return deploymentCase(settings, members, {
    family: 'kubernetes',
    title: `Kubernetes with ${profile.nodes.toLocaleString('en')} nodes`,
    variants: [
      flood !== undefined && `flood of ${flood.objects}`,
      flood !== undefined && flood.batch > 1 && `${flood.batch} per txn`,
      floodQuota !== undefined && `${floodQuota} quota`,
      tenants !== undefined && `${tenants} tenants`,
    ],
    conditions: [
      ...conditionsOf(options, ['pods', 'loadFactor', 'durationSeconds', 'warmupSeconds', 'compactionSeconds']),
      ...(lists ? [] : ['no LISTs']),
    ],
    extraTimeMs: 2 * (warmupMs + durationMs) + (flood?.objects ?? 0) * TIME_PER_FLOOD_OBJECT_MS,
    run,
  });
}

async function run(deployment: Deployment): Promise<Measurement[]> {
  const { context, settings, limits } = deployment;
  const { diskLimit, durationMs, compactionMs, restart, restore, quietMs, flood, lists } = settings;
  let { warmupMs } = settings;
  const leader = await deployment.start();
  const startMs = performance.now();
  const { schedule, watched } = await deployment.preload(leader);
  const figures = [cost('preload', (performance.now() - startMs) / 1000, 's')];
  // A run that shortens its warm-up shortens this wait too.
  await Promise.all(deployment.servers.map((server) => settle(server, Math.min(quietMs, warmupMs / 10))));

  const listers = lists ? watched.map((resource) => new Lister(resource)) : [];
  const load = new OpenLoop({ schedule, watched, compactionMs, listers });
  if (flood !== undefined) return [...figures, ...(await floodFigures(leader.port, load, flood, warmupMs))];
  if (diskLimit !== 'on') {
    figures.push(...(await measure(deployment, load, { warmupMs, durationMs })));
    // The server is warm now, and its compactions have work to do.
    warmupMs = Math.min(warmupMs, compactionMs);
  }
  if (diskLimit !== 'off' && canLimitDisk(deployment, 'the phase with a disk limit')) {
    limits.limitDisk(CLOUD_DISK);
    figures.push(...inPhase('3,000 IOPS', await measure(deployment, load, { warmupMs, durationMs })));
  }
  if (deployment.servers.length > 1) return figures;
  if (restart !== undefined && canLimitDisk(deployment, 'the cold restart'))
    figures.push(...(await coldRestart(deployment, load, restart)));
  limits.limitDisk({});
  if (restore)
    figures.push(...(await snapshotAndRestore(context, deployment.servers[0] as Server, deployment.startOptions(0))));
  return figures;
}

async function measure(deployment: Deployment, load: OpenLoop, phase: TimedPhase): Promise<Measurement[]> {
  const { figures } = await deployment.measure(load, { ...phase, speed: deployment.settings.loadFactor });
  return figures.map((figure) => ({ ...figure, headline: figure.name === 'write p99' }));
}

async function coldRestart(deployment: Deployment, load: OpenLoop, how: 'kill' | 'stop'): Promise<Measurement[]> {
  await deployment.servers[0]?.[how]();
  await evictFiles(deployment.context.dataDir());
  deployment.limits.limitDisk(COLD_DISK);
  const { healthyMs } = await deployment.start();
  const figures = await measure(deployment, load, { warmupMs: 0, durationMs: deployment.settings.afterRestartMs });
  return inPhase(`cold restart after ${how}`, [cost('until healthy', healthyMs, 'ms'), ...figures]);
}

function canLimitDisk({ limits }: Deployment, what: string): boolean {
  if (limits.noDiskLimit !== undefined) console.error(`SKIPPED ${what}: ${limits.noDiskLimit}`);
  return limits.noDiskLimit === undefined;
}
