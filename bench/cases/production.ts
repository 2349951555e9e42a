/**
 * The Kubernetes load in the shape of production: its latency under a light load, its capacity, and how it recovers from
 * disturbances. bench/README.md describes the shape and the method.
 */
import { type BenchCase, cost, gain, inPhase, type Measurement } from '../case.ts';
import { capacityTimeMs, measureCapacity, overload } from '../kubernetes/capacity.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { disturb, DISTURBANCES } from '../kubernetes/disturbances.ts';
import type { OpenLoop } from '../kubernetes/open-loop.ts';
import { givenCapacity, productionConditions, productionLoad, productionSettings } from '../kubernetes/production.ts';
import { conditionsOf, DISTURBANCE_NAMES, type KubernetesOptions } from '../kubernetes/settings.ts';
import type { Contender } from '../servers/server.ts';
import type { Sizes } from '../sizes.ts';
import { median } from '../statistics.ts';

/** Of the server's own capacity. */
const DISTURBED_LOAD = 0.6;
/** For the time limit: the recovery, and the wait for pending writes and events. */
const TIME_PER_DISTURBANCE_MS = 60_000;

/** The capacities that the rounds of this run have found. */
type Capacities = Record<Contender, number[]>;

export function productionCases(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase[] {
  const settings = productionSettings(sizes, options);
  const capacities: Capacities = { quorate: [], etcd: [], baseline: [] };
  const timeMs = capacityTimeMs(settings) + 2 * (settings.warmupMs + settings.durationMs);
  return [
    deploymentCase(settings, members, {
      family: 'production',
      title: 'the shape of production',
      conditions: [...productionConditions(options), ...conditionsOf(options, ['overloadSeconds'])],
      isOptIn: members === 1,
      extraTimeMs: timeMs + sizes.production.lightWarmupMs,
      run: (deployment) => runProduction(deployment, options, capacities),
    }),
    deploymentCase(settings, members, {
      family: 'disturbance',
      title: `disturbances at ${100 * DISTURBED_LOAD}% of the capacity`,
      conditions: productionConditions(options),
      isOptIn: members === 1,
      extraTimeMs: timeMs + DISTURBANCE_NAMES.length * TIME_PER_DISTURBANCE_MS,
      run: (deployment) => runDisturbances(deployment, options, capacities),
    }),
  ];
}

async function runProduction(
  deployment: Deployment,
  options: KubernetesOptions,
  capacities: Capacities,
): Promise<Measurement[]> {
  const { context, settings } = deployment;
  const load = await productionLoad(deployment);
  const { lightPerSecond, lightWarmupMs } = context.sizes.production;
  // This comes first, because the search leaves a backlog of compaction work and a grown heap.
  const light = await steady(deployment, load, lightPerSecond, Math.max(lightWarmupMs, settings.warmupMs));
  const given = givenCapacity(deployment, options);
  const { rate, figures } =
    given === undefined ? await measureCapacity(deployment, load) : { rate: given, figures: [] };
  capacities[context.contender].push(rate);
  return [
    ...figures,
    ...inPhase('light load', [cost('share of the capacity', (100 * lightPerSecond) / rate, '%'), ...light]).map(
      (figure) => ({
        ...figure,
        headline: /write p(50|99)$/.test(figure.name),
      }),
    ),
    ...(await overload(deployment, load, rate)),
  ];
}

async function runDisturbances(
  deployment: Deployment,
  options: KubernetesOptions,
  capacities: Capacities,
): Promise<Measurement[]> {
  const load = await productionLoad(deployment);
  const known = capacities[deployment.context.contender];
  if (known.length === 0)
    known.push(givenCapacity(deployment, options) ?? (await measureCapacity(deployment, load)).rate);
  const rate = DISTURBED_LOAD * median(known);
  const figures = [gain('assumed capacity', median(known), '/s')];
  figures.push(...inPhase('undisturbed', await steady(deployment, load, rate)));
  const { noDiskLimit } = deployment.limits;
  for (const name of options.disturbances ?? DISTURBANCE_NAMES) {
    if (name === 'follower' && deployment.servers.length === 1) {
      console.error('SKIPPED the pause of a follower: there is only one member');
    } else if (name === 'disk' && noDiskLimit !== undefined) {
      console.error(`SKIPPED the pause of a disk: ${noDiskLimit}`);
    } else {
      const disturbance = DISTURBANCES[name];
      figures.push(...inPhase(disturbance.phase, await disturb(deployment, load, load.speedFor(rate), disturbance)));
    }
  }
  return figures;
}

async function steady(
  deployment: Deployment,
  load: OpenLoop,
  perSecond: number,
  warmupMs: number = deployment.settings.warmupMs,
): Promise<Measurement[]> {
  const { durationMs } = deployment.settings;
  const { figures } = await deployment.measure(load, { warmupMs, durationMs, speed: load.speedFor(perSecond) });
  return figures;
}
