/** The highest rate of the Kubernetes load that a server sustains, and how it behaves at twice that rate. */
import type { BenchCase, Measurement } from '../case.ts';
import { capacityTimeMs, measureCapacity, overload } from '../kubernetes/capacity.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { OpenLoop } from '../kubernetes/open-loop.ts';
import { conditionsOf, type KubernetesOptions, settingsOf } from '../kubernetes/settings.ts';
import type { Sizes } from '../sizes.ts';

export function capacityCase(sizes: Sizes, members: number, options: KubernetesOptions): BenchCase {
  const settings = settingsOf(sizes.kubernetes, options);
  return deploymentCase(settings, members, {
    family: 'capacity',
    title: 'capacity under the Kubernetes load',
    conditions: conditionsOf(options, ['pods', 'stepSeconds', 'steps', 'compactionSeconds', 'overloadSeconds']),
    extraTimeMs: capacityTimeMs(settings),
    run,
  });
}

async function run(deployment: Deployment): Promise<Measurement[]> {
  const { schedule, watched } = await deployment.preload(await deployment.start());
  const load = new OpenLoop({ schedule, watched, compactionMs: deployment.settings.compactionMs });
  const { rate, figures } = await measureCapacity(deployment, load);
  return [...figures, ...(await overload(deployment, load, rate))];
}
