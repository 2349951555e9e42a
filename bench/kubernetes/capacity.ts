/** Measures the highest rate of a load that a deployment sustains, and what happens at twice that rate. */
import { gain, inPhase, type Measurement } from '../case.ts';
import { KeySpace } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { BRACKET_STEPS_MAX, objectionTo, searchCapacity } from './capacity-search.ts';
import type { Deployment } from './deployment.ts';
import { writeFigures } from './figures.ts';
import { OpenLoop } from './open-loop.ts';
import { preloadResource } from './prepare.ts';
import { LEASE_BYTES, resource } from './resources.ts';
import { Schedule } from './schedule.ts';
import type { Settings } from './settings.ts';

const BURST_IN_FLIGHT = 500;
const OVERLOAD_FACTOR = 2;
/**
 * A light load precedes the overload on the same connections, as in a real cluster. Its short round trips can set a
 * peak bandwidth that keeps the receive windows from growing later.
 */
const CALM_FACTOR = 0.1;
const CALM_MS = 2000;
const SEPARATE_UPDATES_PER_SECOND = 10;
/** Enough that no update waits for the previous one of its object. */
const SEPARATE_OBJECTS = 500;

export interface MeasuredCapacity {
  /** Writes per second. */
  readonly rate: number;
  /** Those of the step at that rate are in the phase `at capacity`. */
  readonly figures: readonly Measurement[];
}

/** For the time limit of a round. */
export function capacityTimeMs({ steps, stepMs, overloadMs }: Settings): number {
  return 2 * (Math.max(steps, BRACKET_STEPS_MAX) * stepMs + overloadMs);
}

export async function measureCapacity(deployment: Deployment, load: OpenLoop): Promise<MeasuredCapacity> {
  const { burstMs, stepMs, steps, shape } = deployment.settings;
  const burst = { warmupMs: 0, durationMs: burstMs, inFlight: BURST_IN_FLIGHT };
  // The first burst warms the server up, and leaves history for the first step's compaction.
  await deployment.measure(load, burst);
  const { tally: seed } = await deployment.measure(load, burst);
  // A stall can take up all of a short burst.
  const seedRate = Math.max(seed.acknowledgedPerSecond, BURST_IN_FLIGHT);

  const { rate, result, failedRate } = await searchCapacity(seedRate, steps, async (perSecond) => {
    const phase = { warmupMs: 0, durationMs: stepMs, speed: load.speedFor(perSecond) };
    const { tally, figures } = await deployment.measure(load, phase);
    const objection = objectionTo(tally, shape?.watchLagMsMax);
    console.error(`  ${Math.round(perSecond)} writes/s: ${objection ?? 'passed'}`);
    return objection === undefined ? figures : undefined;
  });
  const figures = [
    { ...gain('capacity', rate, '/s'), headline: true },
    gain('lowest rate that did not pass', failedRate, '/s'),
    gain('closed-loop burst', seed.acknowledgedPerSecond, '/s'),
    ...inPhase('at capacity', result),
  ];
  return { rate, figures };
}

/** The separate connection stands for the controllers, which must renew their leases meanwhile. */
export async function overload(deployment: Deployment, load: OpenLoop, capacity: number): Promise<Measurement[]> {
  const { overloadMs } = deployment.settings;
  if (overloadMs === 0) return [];
  const { port } = deployment.servers[0] as Server;
  const leases = resource(new KeySpace('/registry/leases/kube-system/'), LEASE_BYTES, SEPARATE_OBJECTS);
  await preloadResource(port, leases);
  const schedule = new Schedule([
    { resource: leases, perSecond: SEPARATE_UPDATES_PER_SECOND, object: (n) => n % SEPARATE_OBJECTS },
  ]);
  const phase = { warmupMs: Math.min(CALM_MS, overloadMs), durationMs: overloadMs };
  const speed = load.speedFor(capacity);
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
