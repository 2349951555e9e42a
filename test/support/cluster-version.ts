import type { RawClient } from './raw-client.ts';
import { until } from './until.ts';

/** Lowers the cluster version from 3.7 to `series`, one minor version at a time. `clientUrls` are those of all members. */
export async function downgradeTo(series: string, client: RawClient, clientUrls: readonly string[]): Promise<void> {
  const reach = (version: string): Promise<void> =>
    until(`cluster version ${version}`, async () => {
      const responses = await Promise.all(clientUrls.map(async (url) => (await fetch(`${url}/version`)).text()));
      return responses.every((body) => body.includes(`"etcdcluster":"${version}.0"`));
    });
  await reach('3.7');
  for (const target of ['3.6', '3.5'].filter((version) => version >= series)) {
    await client.downgrade('ENABLE', target);
    await reach(target);
  }
}
