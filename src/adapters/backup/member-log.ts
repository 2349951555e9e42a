/** The backup writer's view of its member. */
import type { Entry } from '#core/gen/raftpb.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { EntryReader } from '#server/raft/durable-log.ts';
import type { DatabaseSnapshot } from '#server/state/snapshot-source.ts';
import { BatchWriter } from './batches.ts';
import { markOf } from './recent-entries.ts';
import type { RestorePoint } from './names.ts';

export interface AppliedPoint {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
}

export interface BackedUpMember {
  readonly clusterId: bigint;
  /** The member's ID, unless it is alone, in which case the backup's member list names the writer. */
  readonly writerId?: bigint | undefined;
  /**
   * Whether this member leads and has applied all entries of earlier terms. Two members may briefly both report this.
   */
  readonly isLeading: boolean;
  /** The commit index if Raft has elected this member, even if it cannot apply anything; otherwise undefined. */
  readonly leaderCommitIndex?: number | undefined;
  /** See MemoryPlan.backupBufferBytes. */
  readonly bufferBytesMax?: number;
  applied(): AppliedPoint;
  /** Resolves once every entry that the cluster had committed before the call is applied here. */
  catchUp(): Promise<void>;
  /** Resolves once the WAL is durable through an applied index. Rejects if it stops advancing, or on `signal`. */
  untilDurable(index: number, signal: AbortSignal): Promise<void>;
  /** Reads the entries after this index from the WAL. Throws if they have been purged. */
  readLog(after: number): EntryReader;
  /** Opens a snapshot of the state that is applied at the time of the call. */
  openSnapshot(): Promise<DatabaseSnapshot>;
}

interface LookupDeps {
  readonly member: BackedUpMember;
  readonly clock: Clock;
  readonly stopping: AbortSignal;
}

const READ_BYTES = 512 * 1024;

/** Yields the entries in (after, through]. `through` must be applied and durable. */
async function* entriesOf(reader: EntryReader, after: number, through: number, clock: Clock): AsyncGenerator<Entry[]> {
  for (let last = after; last < through;) {
    const entries = reader.next(through, READ_BYTES);
    last = entries.at(-1)?.index ?? last;
    if (entries.length > 0) yield entries;
    // The read blocks the event loop, so yield between reads.
    await new Promise<void>((resolve) => clock.soon(resolve));
  }
}

/**
 * Encodes the entries in (after, through] as batches. Their commit times are unknown, so all get the upper bound
 * `timeMs`.
 */
export async function* batchesOnDisk(
  reader: EntryReader,
  after: number,
  through: number,
  timeMs: number,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  for await (const entries of entriesOf(reader, after, through, clock)) {
    const batches = new BatchWriter();
    for (const entry of entries) batches.add(entry);
    yield* batches.finish(timeMs);
  }
}

/** `unknown`: the member's state may follow from the restore point, but its log does not reach back to the mark. */
export type Standing = 'contained' | 'contradicted' | 'unknown';

/** Compares the applied log with a restore point. The mark alone proves too little: a rolled-back disk may lack the elections after it. */
export async function standingOf(deps: LookupDeps, end: RestorePoint): Promise<Standing> {
  const { index, term, revision } = deps.member.applied();
  if (end.index > index || end.term > term || end.revision > revision) return 'contradicted';
  const marked = end.mark && (await appliedEntry(deps, end.mark.index));
  if (marked !== undefined && markOf(marked).hash !== end.mark?.hash) return 'contradicted';
  const last = end.index === end.mark?.index ? marked : await appliedEntry(deps, end.index);
  if (last !== undefined && last.term !== end.term) return 'contradicted';
  return marked === undefined || last === undefined ? 'unknown' : 'contained';
}

async function appliedEntry({ member, clock, stopping }: LookupDeps, index: number): Promise<Entry | undefined> {
  await member.untilDurable(index, stopping);
  try {
    for await (const [entry] of entriesOf(member.readLog(index - 1), index - 1, index, clock)) return entry;
  } catch {
    // The entry has been purged.
  }
  return undefined;
}
