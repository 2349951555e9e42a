/** Describes an opened member's data for the comparison with its backup. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { LocalHistory } from '#adapters/backup/lineage.ts';
import type { Mark } from '#adapters/backup/names.ts';
import { markOf } from '#adapters/backup/recent-entries.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { DurableLog } from '#server/raft/durable-log.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { WalError } from '#adapters/storage/wal/errors.ts';
import { listSegments } from '#adapters/storage/wal/recovery.ts';
import { hasNeverHeldKey } from '../bootstrap/empty-store.ts';
import type { MemberState } from '../bootstrap/member-state.ts';

/** Call before the member starts. undefined unless it is the only voter: any other member catches up from its leader. */
export function soleVoterHistory(state: MemberState, files: FileSystem, walDir: string): LocalHistory | undefined {
  const { applied, entries, logStart, log, memberId, store } = state;
  const unapplied = entries.filter(({ index }) => index > applied.index);
  const { voters } = membersAfter(applied.confState, unapplied);
  if (voters.size !== 1 || !voters.has(memberId)) return undefined;
  return {
    firstIndex: listSegments(files, walDir)[0]?.index ?? 0,
    lastIndex: entries.at(-1)?.index ?? logStart.index,
    revision: store.currentRev,
    revisionMax: store.currentRev + unapplied.length,
    isEmpty: hasNeverHeldKey(store.currentRev, unapplied),
    hasMark: (mark) => hasMark(log, mark),
  };
}

export async function hasMark(log: Pick<DurableLog, 'read'>, { index, hash }: Mark): Promise<boolean | undefined> {
  try {
    const reader = log.read(index - 1);
    for (;;) {
      const [entry] = reader.next(index, 1);
      if (entry !== undefined) return markOf(entry).hash === hash;
      await nextIteration();
    }
  } catch (error) {
    // The entry was purged, or replaced by a snapshot.
    if (error instanceof WalError) return undefined;
    throw error;
  }
}
