/** A LIST of all pods in pages, as an API server makes it when it starts, while the Kubernetes writes continue. */
import { successor } from '#core/base/bytes.ts';
import { keyOf } from '#core/mvcc/key-value.ts';
import { type BenchCase, cost, type Measurement } from '../case.ts';
import { type Deployment, deploymentCase } from '../kubernetes/deployment.ts';
import { writeFigures } from '../kubernetes/figures.ts';
import { PAGE_OBJECTS } from '../kubernetes/lister.ts';
import { OpenLoop } from '../kubernetes/open-loop.ts';
import type { Resource } from '../kubernetes/resources.ts';
import { conditionsOf, type KubernetesOptions, settingsOf } from '../kubernetes/settings.ts';
import { Client } from '../load/client.ts';
import type { Sizes } from '../sizes.ts';

export function pagedListCase(sizes: Sizes, options: KubernetesOptions): BenchCase {
  return deploymentCase(settingsOf(sizes.kubernetes, options), 1, {
    family: 'list-paged',
    title: `LIST of all pods in pages of ${PAGE_OBJECTS}, under the Kubernetes writes`,
    conditions: conditionsOf(options, ['pods', 'loadFactor']),
    run,
  });
}

async function run(deployment: Deployment): Promise<Measurement[]> {
  const server = await deployment.start();
  const { schedule, watched, pods } = await deployment.preload(server);
  const client = await Client.open(server.port, 'grpc-go');
  const phase = { warmupMs: deployment.context.sizes.warmupMs, speed: deployment.settings.loadFactor };
  // No compactions, because one could remove the LIST's revision.
  const [tally] = await new OpenLoop({ schedule, watched })
    .run([server.port], phase, () => listAll(client, pods))
    .finally(() => client.close());
  return [{ ...cost('duration', tally.durationMs / 1000, 's'), headline: true }, ...writeFigures(tally)];
}

async function listAll(client: Client, { keys }: Resource): Promise<void> {
  const request = { ...keys.range, limit: PAGE_OBJECTS };
  let page = await client.range(request);
  const { count, header } = page;
  let listed = page.kvs.length;
  while (page.more) {
    const key = successor(keyOf(page.kvs.at(-1) as Uint8Array));
    page = await client.range({ ...request, key, revision: header?.revision ?? 0 });
    listed += page.kvs.length;
  }
  if (listed === 0 || listed !== count) throw new Error(`the pages held ${listed} of ${count} pods`);
}
