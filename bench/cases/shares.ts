/**
 * A cluster of 100,000 nodes that is split over three stores with `--etcd-servers-overrides`: each store's share alone.
 * A case measures the capacity for that share's mix of writes, and projects its costs linearly to the share's rate.
 */
import { type BenchCase, cost, inPhase, type Measurement, type Unit } from '../case.ts';
import { capacityTimeMs, measureCapacity } from '../kubernetes/capacity.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { givenCapacity, productionConditions, productionLoad, productionSettings } from '../kubernetes/production.ts';
import { type Share, SHARES } from '../kubernetes/schedule.ts';
import type { KubernetesOptions } from '../kubernetes/settings.ts';
import type { Sizes } from '../sizes.ts';

const NODES = 100_000;
const PROJECTED: Readonly<Record<string, Unit>> = {
  'server CPU': 'cores',
  'main thread': 'cores',
  'device write bytes': 'MB/s',
};

export function shareCases(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase[] {
  const settings = productionSettings(sizes, options, NODES);
  return SHARES.map((share) =>
    deploymentCase(settings, members, {
      family: 'shares',
      title: `one store's share of ${NODES.toLocaleString('en')} nodes`,
      variants: [share],
      conditions: productionConditions(options),
      // The smoke size runs them once, to prove that they work.
      isOptIn: members > 1 || settings.scale === 1,
      extraTimeMs: capacityTimeMs(settings),
      run: (deployment) => run(deployment, share, options),
    }),
  );
}

async function run(deployment: Deployment, share: Share, options: KubernetesOptions): Promise<Measurement[]> {
  const { warmupMs, stepMs } = deployment.settings;
  const load = await productionLoad(deployment, share);
  const at = async (rate: number): Promise<Measurement[]> => {
    const { figures } = await deployment.measure(load, { warmupMs, durationMs: stepMs, speed: load.speedFor(rate) });
    return inPhase('at capacity', figures);
  };
  const given = givenCapacity(deployment, options);
  const { rate, figures } =
    given === undefined ? await measureCapacity(deployment, load) : { rate: given, figures: await at(given) };
  const speed = load.speedFor(rate);
  const projected = Object.entries(PROJECTED).flatMap(([name, unit]) => {
    const measured = figures.find((figure) => figure.name === `at capacity: ${name}`);
    return measured === undefined ? [] : cost(name, measured.value / speed, unit);
  });
  return [cost('writes of the share', rate / speed, '/s'), ...figures, ...inPhase('projected', projected)];
}
