/** Checks a backup against keys that the cluster still has. Cluster IDs cannot do that: they derive from names and URLs. */
import { equalBytes } from '#core/base/bytes.ts';
import { ALL_KEYS, ifPermitted, keyAt, NOW, type Cluster, type History, type KeyRange } from './history.ts';

const WITNESSES = 64;

/**
 * Returns a key that proves that the cluster never had the backup's state at `revision`. The sample consists of the
 * first keys of the range and of the store.
 */
export async function contradictingKey(
  cluster: Cluster,
  backup: History,
  range: KeyRange,
  revision: number,
): Promise<Uint8Array | undefined> {
  const ofStore = (await ifPermitted(cluster.read(ALL_KEYS, NOW, WITNESSES))) ?? [];
  for (const live of [...ofStore, ...(await cluster.read(range, NOW, WITNESSES))]) {
    if (live.createRevision > revision) continue;
    const backedUp = await keyAt(backup, live.key, revision);
    if (backedUp?.createRevision !== live.createRevision) return live.key;
    if (
      live.modRevision <= revision &&
      (backedUp.modRevision !== live.modRevision || !equalBytes(backedUp.value, live.value))
    )
      return live.key;
  }
  return undefined;
}
