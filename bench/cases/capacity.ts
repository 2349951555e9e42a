/** The highest rate of the Kubernetes load that a server sustains, and how it behaves at twice that rate. */
import { type BenchCase, gain, inPhase, type Measurement } from '../case.ts';
import { BRACKET_STEPS_MAX, objectionTo, searchCapacity } from '../kubernetes/capacity-search.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { writeFigures } from '../kubernetes/figures.ts';
import { OpenLoop } from '../kubernetes/open-loop.ts';
import { preloadResource } from '../kubernetes/prepare.ts';
import { LEASE_BYTES, resource } from '../kubernetes/resources.ts';
import { Schedule } from '../kubernetes/schedule.ts';
import { conditionsOf, type KubernetesOptions, settingsOf } from '../kubernetes/settings.ts';
import { KeySpace } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import type { Sizes } from '../sizes.ts';

const BURST_IN_FLIGHT = 500;
const OVERLOAD_FACTOR = 2;
/**
 * A light load precedes the overload on the same connections, as in a real cluster. Its short round trips set a peak
 * bandwidth that keeps the receive windows from growing later.
 */
const CALM_FACTOR = 0.1;
const CALM_MS = 2000;
const SEPARATE_UPDATES_PER_SECOND = 10;
/** Enough that no update waits for the previous one of its object. */
const SEPARATE_OBJECTS = 500;

export function capacityCase(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase {
  const settings = settingsOf(sizes.kubernetes, options);
  const { stepMs, steps, overloadMs } = settings;
  return deploymentCase(settings, members, {
    family: 'capacity',
    title: 'capacity under the Kubernetes load',
    conditions: conditionsOf(options, ['pods', 'stepSeconds', 'steps', 'compactionSeconds', 'overloadSeconds']),
    extraTimeMs: 2 * (Math.max(steps, BRACKET_STEPS_MAX) * stepMs + overloadMs),
    run,
  });
}

async function run(deployment: Deployment): Promise<Measurement[]> {
  const { compactionMs, burstMs, stepMs, steps, overloadMs } = deployment.settings;
  const { schedule, watched } = await deployment.preload(await deployment.start());
  const load = new OpenLoop({ schedule, watched, compactionMs });
  const burst = { warmupMs: 0, durationMs: burstMs, inFlight: BURST_IN_FLIGHT };
  // The first burst warms the server up, and leaves history for the first step's compaction.
  await deployment.measure(load, burst);
  const { tally: seed } = await deployment.measure(load, burst);
  // A stall can take up all of a short burst.
  const seedRate = Math.max(seed.acknowledgedPerSecond, BURST_IN_FLIGHT);

  const { rate, result, failedRate } = await searchCapacity(seedRate, steps, async (perSecond) => {
    const speed = perSecond / schedule.perSecond;
    const { tally, figures } = await deployment.measure(load, { warmupMs: 0, durationMs: stepMs, speed });
    const objection = objectionTo(tally);
    console.error(`  ${Math.round(perSecond)} writes/s: ${objection ?? 'passed'}`);
    return objection === undefined ? figures : undefined;
  });
  return [
    { ...gain('capacity', rate, '/s'), headline: true },
    gain('lowest rate that did not pass', failedRate, '/s'),
    gain('closed-loop burst', seed.acknowledgedPerSecond, '/s'),
    ...inPhase('at capacity', result),
    ...(overloadMs > 0 ? await overload(deployment, load, rate, schedule) : []),
  ];
}

/** The separate connection stands for the controllers, which must renew their leases meanwhile. */
async function overload(
  deployment: Deployment,
  load: OpenLoop,
  capacity: number,
  { perSecond }: Schedule,
): Promise<Measurement[]> {
  const { port } = deployment.servers[0] as Server;
  const leases = resource(new KeySpace('/registry/leases/kube-system/'), LEASE_BYTES, SEPARATE_OBJECTS);
  await preloadResource(port, leases);
  const schedule = new Schedule([
    { resource: leases, perSecond: SEPARATE_UPDATES_PER_SECOND, object: (n) => n % SEPARATE_OBJECTS },
  ]);
  const { overloadMs } = deployment.settings;
  const phase = { warmupMs: Math.min(CALM_MS, overloadMs), durationMs: overloadMs };
  const speed = capacity / perSecond;
  const [{ tally, figures }, [separate]] = await Promise.all([
    deployment.measure(load, { ...phase, warmupSpeed: CALM_FACTOR * speed, speed: OVERLOAD_FACTOR * speed }),
    new OpenLoop({ schedule }).run([port], phase, () => Promise.resolve()),
  ]);
  const accepted = gain('accepted writes, of capacity', (100 * tally.acknowledgedPerSecond) / capacity, '%');
  return [
    ...inPhase('overload', [accepted, ...figures]),
    ...inPhase('overload, separate connection', writeFigures(separate)),
  ];
}
