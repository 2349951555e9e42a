import { join } from 'node:path';
import type { RawClient } from '../support/raw-client.ts';
import { quorateOutput } from '../support/run-subcommand.ts';
import type { ServerKind } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';

/** Saves a snapshot of what `fill` writes, from which rounds restore their clusters. Resolves to its path. */
export async function saveSnapshot(
  kind: ServerKind,
  directory: string,
  fill: (client: RawClient) => Promise<void>,
): Promise<string> {
  const path = join(directory, 'initial.db');
  await using cluster = await TestCluster.start([kind]);
  const { client, server } = await cluster.leader();
  await fill(client);
  await quorateOutput('snapshot', 'save', path, `--endpoints=${server.endpoint}`);
  return path;
}
