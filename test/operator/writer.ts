/** Clients that write new keys to every member that accepts connections, also to old and cut-off ones. */
import { call, hex } from './client.ts';
import type { Machine } from './machine.ts';
import type { World } from './world.ts';

const PAUSE_MS = 900;
/** Finds the keys in a database file too. */
export const KEY_PATTERN: RegExp = /write-\d{6}/g;

let keys = 0;

/** Resolves to the revision. No key is written twice, because a write that failed may still commit. */
export async function write(world: World, machine: Machine): Promise<number> {
  const key = `write-${String(keys++).padStart(6, '0')}`;
  const { header } = await call(machine, 'kv/put', { key: btoa(key) });
  world.clusters.get(hex(header.cluster_id))?.owed.set(key, Number(header.revision));
  world.count('check', 'acknowledged writes');
  return Number(header.revision);
}

export function startWriter(world: World): void {
  const busy = new Set<Machine>();
  let round = 0;
  setInterval(() => {
    const free = world.machines.filter((machine) => machine.isReady && !busy.has(machine) && !world.isIdle);
    round++;
    for (const group of Map.groupBy(free, (machine) => world.identities.get(machine)?.cluster).values()) {
      const machine = group[round % group.length]!;
      busy.add(machine);
      const release = (): void => void busy.delete(machine);
      write(world, machine).then(release, release);
    }
  }, PAUSE_MS);
}
