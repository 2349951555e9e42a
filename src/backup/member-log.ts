/** What a backup needs of the member that writes it. */
import type { Entry } from '../gen/raftpb.ts';
import type { Clock } from '../ports/clock.ts';
import type { EntryReader } from '../server/raft/durable-log.ts';
import type { DatabaseSnapshot } from '../server/state/snapshot-source.ts';
import { BatchWriter } from './batches.ts';
import { markOf } from './recent-entries.ts';
import type { Mark, RestorePoint } from './names.ts';

export interface AppliedPoint {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
}

export interface BackedUpMember {
  /** This member leads, and has applied all that was committed before. One member at a time does, but for moments. */
  readonly isLeading: boolean;
  /** The commit index if Raft has elected this member, even if it cannot apply anything; otherwise undefined. */
  readonly leaderCommitIndex?: number | undefined;
  applied(): AppliedPoint;
  /** Resolves when everything is applied that was committed when it was called, by whomever. */
  catchUp(): Promise<void>;
  /** The entries after this index, from the disk; throws where they are not kept any more. */
  readLog(after: number): EntryReader;
  /** Opens a snapshot of what is applied when it is called. */
  openSnapshot(): Promise<DatabaseSnapshot>;
}

const READ_BYTES = 512 * 1024;

/** What the reader gives after the entry `after`, up to `through`, which is applied. */
async function* entriesOf(reader: EntryReader, after: number, through: number, clock: Clock): AsyncGenerator<Entry[]> {
  for (let last = after; last < through;) {
    const entries = reader.next(through, READ_BYTES);
    last = entries.at(-1)?.index ?? last;
    if (entries.length > 0) yield entries;
    // Reading a file holds up the event loop: others go in between.
    await new Promise<void>((resolve) => clock.soon(resolve));
  }
}

/** The same as batches of a backup. The times at which they were committed are not known any more: no later than `timeMs`. */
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

/** Whether the member's log is of the history that a mark was taken from. False, too, where the log begins after it. */
export async function hasMark(member: BackedUpMember, mark: Mark | undefined, clock: Clock): Promise<boolean> {
  const entry = mark && (await appliedEntry(member, mark.index, clock));
  return entry !== undefined && markOf(entry).hash === mark?.hash;
}

/** Whether the member's log contains the moment. The mark alone does not prove it: a rolled-back disk may lack the elections after it. */
export async function hasMoment(member: BackedUpMember, end: RestorePoint, clock: Clock): Promise<boolean> {
  if (!(await hasMark(member, end.mark, clock))) return false;
  return end.index === end.mark?.index || (await appliedEntry(member, end.index, clock))?.term === end.term;
}

async function appliedEntry(member: BackedUpMember, index: number, clock: Clock): Promise<Entry | undefined> {
  if (index > member.applied().index) return undefined;
  try {
    for await (const [entry] of entriesOf(member.readLog(index - 1), index - 1, index, clock)) return entry;
  } catch {
    // The entry is not kept any more.
  }
  return undefined;
}
