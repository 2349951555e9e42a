/** Large values through a follower, as fast as the cluster takes them. */
import { encodePutRequest } from '#core/gen/rpc.ts';
import { type BenchCase, type CaseContext, cost, gain, inPhase, MB, type Measurement } from '../case.ts';
import { RAISED_QUOTA_FLAG } from '../kubernetes/settings.ts';
import { type Client, PATH } from '../load/client.ts';
import { sendUntilAdmitted } from '../load/preload.ts';
import { KeySpace, seededRandom, valueOf } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { WriteCosts } from '../servers/write-costs.ts';
import { withClient } from './clients.ts';

const KEYS = new KeySpace('/bench/bulk/');
const VALUE_BYTES = 500_000;
const IN_FLIGHT = 48;

export const bulkLoadCase: BenchCase = {
  name: 'bulk-load',
  title: `puts of ${VALUE_BYTES / 1000} kB through a follower, ${IN_FLIGHT} in flight`,
  run,
};

async function run(context: CaseContext): Promise<Measurement[]> {
  const { bulkValues } = context.sizes;
  const costs = new WriteCosts(context);
  const cluster = await context.startCluster(() => ({
    flags: [RAISED_QUOTA_FLAG],
    wrapper: costs.wrapper,
    probe: true,
  }));
  const [follower] = (await cluster.followers()) as [Server];
  const value = valueOf(VALUE_BYTES, seededRandom(7));
  let next = 0;
  const load = async (client: Client): Promise<number> => {
    const end = next + bulkValues;
    const write = async (): Promise<void> => {
      while (next < end) await sendUntilAdmitted(client, PATH.put, encodePutRequest({ key: KEYS.key(next++), value }));
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, write));
    return bulkValues;
  };
  return withClient(follower.port, async (client) => {
    const startMs = performance.now();
    await load(client);
    const seconds = (performance.now() - startMs) / 1000;
    const warm = await costs.during(cluster.running, () => load(client));
    const found = await client.count(KEYS.range);
    if (found !== next) throw new Error(`${found} keys after writing ${next}`);
    return [
      { ...gain('rate', (bulkValues * VALUE_BYTES) / MB / seconds, 'MB/s'), headline: true },
      ...inPhase('second load', warm),
      cost('anonymous memory afterwards', (await follower.anonymousBytes()) / MB, 'MB'),
    ];
  });
}
