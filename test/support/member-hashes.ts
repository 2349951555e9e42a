/** Reads HashKV from several members so that equal data gives equal hashes. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RawClient } from './raw-client.ts';
import { WAIT_MS, until } from './until.ts';

/**
 * HashKV of each member at one revision that all have.
 *
 * At the revision of a compaction, a member returns the compaction's hash only once it has finished. Until then it
 * reports another compact revision, and its hash is not comparable (etcd-behaviour §2.11). Only that case is repeated.
 */
export async function memberHashes(clients: readonly RawClient[]): Promise<number[]> {
  const revisions = await Promise.all(
    clients.map(async (client) => (await client.range({ key: 'any' })).header.revision),
  );
  const revision = revisions.reduce((a, b) => (a > b ? a : b));
  await Promise.all(clients.map((client) => atRevision(client, revision)));
  const deadlineMs = Date.now() + WAIT_MS;
  for (;;) {
    const responses = await Promise.all(clients.map((client) => client.hashKv(revision)));
    const hashes = responses.map(({ hash }) => hash);
    const areComparable = new Set(responses.map(({ compact_revision }) => compact_revision)).size === 1;
    if (areComparable || new Set(hashes).size === 1 || Date.now() > deadlineMs) return hashes;
    await sleep(50);
  }
}

async function atRevision(client: RawClient, revision: bigint): Promise<void> {
  await until(`a member at revision ${revision}`, async () => {
    const { header } = await client.range({ key: 'any', serializable: true });
    return header.revision >= revision;
  });
}
