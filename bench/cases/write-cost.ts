/**
 * What a write costs in the shape of production. The counts are taken at a fixed concurrency: at a fixed rate, saved time
 * turns into smaller batches, which hides the gain.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type BenchCase, inPhase, type Measurement } from '../case.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { OpenLoop } from '../kubernetes/open-loop.ts';
import { preloadResource } from '../kubernetes/prepare.ts';
import { productionConditions, productionLoad, productionSettings } from '../kubernetes/production.ts';
import { namespacedKeys, resource } from '../kubernetes/resources.ts';
import { Schedule } from '../kubernetes/schedule.ts';
import type { KubernetesOptions } from '../kubernetes/settings.ts';
import { WriteCosts } from '../servers/write-costs.ts';
import type { Sizes } from '../sizes.ts';

const LIGHT_PER_SECOND = 300;
const IN_FLIGHT = 24;
const UPDATED_OBJECTS = 1000;
/** The updates are compacted this many times while they are measured. */
const COMPACTIONS = 4;

export function writeCostCase(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase {
  const settings = productionSettings(sizes, options);
  return deploymentCase(settings, members, {
    family: 'write-cost',
    title: 'the cost of a write in the shape of production',
    conditions: productionConditions(options),
    extraTimeMs: 4 * (settings.warmupMs + settings.durationMs),
    run,
  });
}

async function run(deployment: Deployment): Promise<Measurement[]> {
  const { warmupMs, durationMs } = deployment.settings;
  const costs = new WriteCosts(deployment.context);
  deployment.counterWrapper = costs.wrapper;
  const count = async (load: OpenLoop): Promise<Measurement[]> => {
    const [tally, figures] = await load.run(
      deployment.ports,
      { warmupMs, durationMs, inFlight: IN_FLIGHT },
      (running) =>
        costs.during(deployment.servers, async () => {
          await sleep(Math.max(0, running.endMs - performance.now()));
          return (running.acknowledgedPerSecond * durationMs) / 1000;
        }),
    );
    if (tally.failed('writes') > 0) throw new Error(`${tally.failed('writes')} writes failed`);
    return figures;
  };
  const mix = await productionLoad(deployment);
  const speed = mix.speedFor(LIGHT_PER_SECOND);
  const updating = await updates(deployment);
  // V8's compiler allocates too, so the first pass is dropped.
  await count(updating);
  const updated = await count(updating);
  const mixed = await count(mix);
  // This comes last, because etcd keeps the preload's large entries in memory until 10,000 more have followed.
  const light = await deployment.measure(mix, { warmupMs, durationMs, speed });
  return [
    ...inPhase('updates', updated),
    ...inPhase('mix', mixed),
    ...inPhase(`${LIGHT_PER_SECOND} writes/s`, light.figures),
  ];
}

/** Updates of objects of a pod's size, which each API server watches. */
async function updates(deployment: Deployment): Promise<OpenLoop> {
  const { objectBytes, durationMs, scale } = deployment.settings;
  const objects = resource(namespacedKeys('deployments'), objectBytes, Math.ceil(UPDATED_OBJECTS * scale));
  await preloadResource((await deployment.leader()).port, objects);
  const schedule = new Schedule([{ resource: objects, perSecond: 1000, object: (n) => n % objects.preloaded }]);
  return new OpenLoop({ schedule, watched: [objects], compactionMs: durationMs / COMPACTIONS });
}
