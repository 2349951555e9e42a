/** A small cluster's load on each kind of disk, and during a compaction and a reboot on the slowest kind. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type BenchCase, type CaseContext, cost, inPhase, type Measurement } from '../case.ts';
import { syncFileSystem } from '../disks/device.ts';
import { compact, COMPACTED, JOBS } from '../disks/jobs.ts';
import { PROFILES } from '../disks/profiles.ts';
import { type Rig, withRig } from '../disks/rig.ts';
import { podsIn, Traffic, Workload } from '../disks/traffic.ts';
import type { ClientFigures } from '../disks/verdicts.ts';
import type { DiskSizes } from '../sizes.ts';

const WRITES_PER_SECOND = 60;

export const disksCase: BenchCase = {
  name: 'disks',
  title: `${WRITES_PER_SECOND} writes per second on each kind of disk`,
  isOptIn: true,
  needsMutualTls: true,
  needsDevices: true,
  run: async (context) => {
    const { spec, dir, sizes } = context;
    const settings = { ...sizes.disks, writesPerSecond: WRITES_PER_SECOND };
    return [
      ...inPhase('local', await onLocalDisk(context)),
      ...(await withRig(spec, dir, settings, (rig) => onDevices(rig, sizes.disks))),
    ];
  },
};

export const rebootCase: BenchCase = {
  ...disksCase,
  name: 'reboot',
  title: 'a follower starts on a slow disk with an empty page cache',
  run: ({ spec, dir, sizes }) =>
    withRig(spec, dir, { ...sizes.disks, writesPerSecond: WRITES_PER_SECOND }, async (rig) => {
      await rig.write(sizes.disks.compacted);
      const figures = await JOBS['cold-start'].run(rig, PROFILES.slow);
      return [cost('until the first full list', figures.seconds, 's'), ...clientFigures(figures)];
    }),
};

/** The members share the machine's own disk. No device takes CPU time here, so this phase also measures their cost. */
async function onLocalDisk(context: CaseContext): Promise<Measurement[]> {
  const { megabytes, warmupWrites, seconds } = context.sizes.disks;
  const [cluster, workload] = [await context.startCluster(), new Workload(podsIn(megabytes))];
  const ports = cluster.running.map(({ port }) => port);
  await workload.fill((await cluster.leader()).port);
  await workload.burstThrough(ports, warmupWrites);
  syncFileSystem(context.dir);
  const traffic = new Traffic(workload);
  for (const port of ports) await traffic.addMember(port);
  const [startMs, cpuBefore] = [performance.now(), await cluster.cpuSeconds()];
  await traffic.run(WRITES_PER_SECOND, AbortSignal.timeout(1000 * seconds));
  const cores = (1000 * ((await cluster.cpuSeconds()) - cpuBefore)) / (performance.now() - startMs);
  await cluster.stop();
  return [...clientFigures(traffic.figures), cost('server CPU', cores, 'cores')];
}

async function onDevices(rig: Rig, { warmupWrites, seconds, compacted }: DiskSizes): Promise<Measurement[]> {
  const measurements: Measurement[] = [];
  await rig.write(warmupWrites);
  for (const [name, profile] of Object.entries(PROFILES)) {
    const figures = await rig.measure(profile, await rig.leader(), () => sleep(1000 * seconds));
    measurements.push(...inPhase(name, clientFigures(figures)));
  }

  // Both servers get the same time, because their compactions differ in length. The rest runs on instant devices.
  await rig.write(compacted - warmupWrites);
  const [leader, finished] = [await rig.leader(), rig.expectLog(COMPACTED)];
  const compaction = await rig.measure(PROFILES.slow, leader, async () => {
    await Promise.all([compact(leader, false), sleep(2000 * seconds)]);
  });
  await finished();
  return [...measurements, ...inPhase('compaction', clientFigures(compaction))];
}

function clientFigures({ writeMs, readMs, errors, failedOrSlow }: ClientFigures): Measurement[] {
  return [
    { ...cost('write p50', writeMs.p50, 'ms'), headline: true },
    cost('write p99', writeMs.p99, 'ms'),
    cost('read p50', readMs.p50, 'ms'),
    cost('read p99', readMs.p99, 'ms'),
    cost('failed requests', errors.length, 'requests'),
    cost('failed or over 1 s', failedOrSlow, 'requests'),
  ];
}
