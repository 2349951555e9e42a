import { setTimeout as sleep } from 'node:timers/promises';
import { docker, eventually } from './commands.ts';

/** Kills and restarts one member's container after the other. Resolves to the number of kills. */
export async function killInTurn(members: readonly string[], intervalMs: number, signal: AbortSignal): Promise<number> {
  for (let kills = 0; ; kills++) {
    await sleep(intervalMs, undefined, { signal }).catch(() => {});
    if (signal.aborted) return kills;
    const member = members[kills % members.length]!;
    await docker('kill', member);
    await docker('start', member);
    await eventually(() => docker('exec', member, 'quorate', 'health', '--of-process', '1'));
  }
}
