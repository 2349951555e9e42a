import { setTimeout as sleep } from 'node:timers/promises';
import { decodePutResponse, encodeCompactionRequest } from '#core/gen/rpc.ts';
import { KVService } from '#core/gen/services.ts';
import { insist, type LoadContext, PUT, putOf } from './calls.ts';
import { frame } from './clients.ts';
import { RECOVERY_MS } from './cluster.ts';

const PAUSE_MS = 1000;

/** An operator runs `etcdctl compact --physical` repeatedly, above the revision of every read in progress. */
export async function compactRepeatedly(context: LoadContext): Promise<void> {
  const connection = context.connect();
  let revision = 0;
  const onMessage = (message: Buffer): undefined => {
    revision = decodePutResponse(message).header?.revision ?? 0;
  };
  const write = (): Promise<void> => insist(context, () => connection.call(PUT, putOf('mark', 1), { onMessage }));
  do {
    await write();
    const request = frame(encodeCompactionRequest({ revision, physical: true }));
    context.record(await connection.call(KVService.methods.Compact.path, request, { deadlineMs: RECOVERY_MS }));
    await sleep(PAUSE_MS);
  } while (!context.isOver());
  // Members with this revision have applied every compaction, so their hashes are comparable.
  await write();
}
