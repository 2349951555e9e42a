/** Gives offline work the memory plan of a member, so that a restore fits into the container in which its member ran. */
import { limitGarbage } from '#adapters/platform/garbage-limit.ts';
import { memoryLimitBytes } from '#adapters/platform/memory-limit.ts';
import { planMemory, type MemoryPlan } from '#server/memory-plan.ts';
import { memoryOf } from '../bootstrap/member-state.ts';
import type { MemberDeps } from '../wiring/member-deps.ts';

/** Offline work starts no reader thread. Its downloads take the backup's share. */
export function offlineMemoryPlan(): MemoryPlan {
  return planMemory({ availableBytes: memoryLimitBytes(), cpus: 1, readerThreads: 0, hasBackup: true });
}

/** Keeps the garbage within the plan while `body` runs. Members must be opened with the dependencies that it receives. */
export async function withinPlan<T>(deps: MemberDeps, body: (deps: MemberDeps) => Promise<T>): Promise<T> {
  const { clock, platform } = deps;
  const garbage = limitGarbage(clock, memoryOf(platform));
  try {
    return await body({ ...deps, platform: { ...platform, wal: { ...platform.wal, checkGarbage: garbage.check } } });
  } finally {
    garbage.close();
  }
}
