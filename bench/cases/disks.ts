/** A small cluster's load on each kind of disk, across zones, and during a compaction and a reboot on the slowest kind. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type BenchCase, type CaseContext, cost, inPhase, type Measurement } from '../case.ts';
import { syncFileSystem } from '../disks/device.ts';
import { JOBS, measureCompaction } from '../disks/jobs.ts';
import { type ProfileName, PROFILES } from '../disks/profiles.ts';
import { type Rig, withRig } from '../disks/rig.ts';
import { podsIn, Traffic, Workload } from '../disks/traffic.ts';
import type { ClientFigures } from '../disks/verdicts.ts';

const WRITES_PER_SECOND = 60;
const ALL_PROFILES = Object.keys(PROFILES) as ProfileName[];
/** These pass the test in docs/production.md. */
const RECOMMENDED: readonly ProfileName[] = ['cloud', 'network'];

export const disksCase: BenchCase = {
  name: 'disks',
  title: `${WRITES_PER_SECOND} writes per second on each kind of disk`,
  isOptIn: true,
  needsMutualTls: true,
  needsDevices: true,
  run: async (context) => [
    ...inPhase('local', await onLocalDisk(context)),
    ...(await afterWrites(context, context.sizes.disks.warmupWrites, (rig) => onDevices(rig, ALL_PROFILES))),
  ],
};

export function zonesCase(roundTripMs: number): BenchCase {
  return {
    ...disksCase,
    name: `zones-${roundTripMs}ms`,
    family: 'zones',
    title: `${WRITES_PER_SECOND} writes per second on recommended disks, with members ${roundTripMs} ms apart`,
    run: (context) =>
      afterWrites(context, context.sizes.disks.warmupWrites, (rig) => onDevices(rig, RECOMMENDED), roundTripMs),
  };
}

export const compactionCase: BenchCase = {
  ...disksCase,
  name: 'compaction',
  title: 'all members compact on slow disks',
  run: (context) =>
    afterWrites(context, context.sizes.disks.compacted, async (rig) => {
      const figures = await measureCompaction(rig, PROFILES.slow, false);
      return [cost('duration', figures.seconds, 's'), ...clientFigures(figures)];
    }),
};

export const rebootCase: BenchCase = {
  ...disksCase,
  name: 'reboot',
  title: 'a follower starts on a slow disk with an empty page cache',
  run: (context) =>
    afterWrites(context, context.sizes.disks.compacted, async (rig) => {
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

async function onDevices(rig: Rig, profiles: readonly ProfileName[]): Promise<Measurement[]> {
  const measurements: Measurement[] = [];
  for (const name of profiles) {
    const figures = await rig.measure(PROFILES[name], await rig.leader(), () => sleep(1000 * rig.settings.seconds));
    measurements.push(...inPhase(name, clientFigures(figures)));
  }
  return measurements;
}

/** Runs `use` on a filled cluster, after this many writes. */
function afterWrites<T>(
  { spec, dir, sizes }: CaseContext,
  writes: number,
  use: (rig: Rig) => Promise<T>,
  roundTripMs = 0,
): Promise<T> {
  return withRig(spec, dir, { ...sizes.disks, writesPerSecond: WRITES_PER_SECOND, roundTripMs }, async (rig) => {
    await rig.write(writes);
    return use(rig);
  });
}

function clientFigures({ writeMs, readMs, sent, errors, failedOrSlow }: ClientFigures): Measurement[] {
  return [
    { ...cost('write p50', writeMs.p50, 'ms'), headline: true },
    cost('write p99', writeMs.p99, 'ms'),
    cost('read p50', readMs.p50, 'ms'),
    cost('read p99', readMs.p99, 'ms'),
    cost('failed requests', errors.length, 'requests'),
    cost('failed or over 1 s', failedOrSlow, 'requests'),
    cost('share failed or over 1 s', (100 * failedOrSlow) / sent, '%'),
  ];
}
