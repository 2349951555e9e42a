/** Saves a snapshot, deletes the source, restores the snapshot and starts a server on the result. */
import { closeSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeSnapshotResponse, encodeSnapshotRequest } from '#core/gen/rpc.ts';
import { type CaseContext, cost, MB, type Measurement, type StartServer } from '../case.ts';
import { withClient } from '../cases/clients.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { grpcFrame } from '../load/grpc-frame.ts';
import type { Server } from '../servers/server.ts';

const ALL_KEYS = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** Ends `source`, and the restored server too. Each copy of the data is deleted as soon as the next one is complete. */
export async function snapshotAndRestore(
  context: CaseContext,
  source: Server,
  options: StartServer,
): Promise<Measurement[]> {
  const file = join(context.dir, 'snapshot.db');
  const before = await contentOf(source);
  const saveSeconds = await timed(() => withClient(source.port, (client) => save(client, file)));
  const { size } = await stat(file);
  await source.kill();
  await rm(source.dataDir, { recursive: true });

  const restoreSeconds = await timed(() => context.restore(file, options));
  await rm(file);
  const restored = await context.start(options);
  const after = await contentOf(restored);
  await restored.kill();
  if (after !== before) throw new Error(`the restored store has ${after}, and the source had ${before}`);
  return [
    cost('snapshot save', saveSeconds, 's'),
    cost('snapshot size', size / MB, 'MB'),
    cost('snapshot restore', restoreSeconds, 's'),
    cost('first start after the restore', restored.healthyMs / 1000, 's'),
  ];
}

function contentOf({ port }: Server): Promise<string> {
  return withClient(port, async (client) => {
    const { count, header } = await client.range({ ...ALL_KEYS, countOnly: true });
    return `${count} keys at revision ${header?.revision}`;
  });
}

async function save(client: Client, path: string): Promise<void> {
  const file = openSync(path, 'w');
  try {
    await new Promise<void>((resolve, reject) => {
      client.connection.call(PATH.snapshot, grpcFrame(encodeSnapshotRequest({})), {
        collect: true,
        // A blocking write applies backpressure to the server.
        onMessage: (message) => writeFileSync(file, decodeSnapshotResponse(message).blob),
        onEnd: (status, text) => (status === 0 ? resolve() : reject(new CallError(PATH.snapshot, status, text))),
      });
    });
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}
