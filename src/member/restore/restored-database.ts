/** Writes a restored member's database: the snapshot's data, with a new membership and a new Raft log position. */
import { putUint64BE } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { idText } from '#core/membership/cluster.ts';
import { encodeMember } from '#core/membership/member.ts';
import { APPLIED } from '#core/mvcc/meta.ts';
import { encodeRevision, REVISION_MAX } from '#core/mvcc/revision.ts';
import type { File } from '#core/ports/file-system.ts';
import type { Bootstrap } from '#server/raft/bootstrap.ts';
import { encodeConfState } from '#server/raft/conf-state.ts';
import { DatabaseError, type DatabaseReader, type DatabaseRow } from '#adapters/storage/bbolt/database-reader.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { GatheringFile } from '#adapters/storage/gathering-file.ts';
import { EMPTY } from '#core/base/bytes.ts';
import type { RowFilter } from './one-prefix.ts';
import { bootConfState } from './restored-log.ts';
import { mainRevision } from './snapshot-file.ts';

const ROWS_PER_YIELD = 10_000;
/** What a bump must leave for later writes: 30 years at 10,000 writes per second. */
const SPARE_REVISIONS = 1e13;

export interface RestoredDatabaseOptions {
  readonly first: Bootstrap;
  /** Amount to add to the snapshot's revision. With 0, the revision is neither bumped nor compacted. */
  readonly bumpRevision: number;
  /** Needs a bump, whose compaction hides the gaps in the history. */
  readonly filter?: RowFilter | undefined;
  readonly onProgress: (share: number) => void;
}

/** Copies the snapshot's buckets in order, replacing the membership and the applied index. Throws DatabaseError. */
export async function writeRestored(
  reader: DatabaseReader,
  target: File,
  options: RestoredDatabaseOptions,
): Promise<void> {
  const file = new GatheringFile(target);
  const writer = new DatabaseWriter(file);
  const buckets = reader.buckets();
  if (!buckets.has('key') || !buckets.has('meta')) throw new DatabaseError('not a database of etcd');
  // Create the buckets that an older etcd lacks, as etcd does at startup.
  const names = new Set([...buckets.keys(), 'members', 'members_removed']);
  let raised: number | undefined;
  let rows = 0;
  for (const name of [...names].sort(byteOrder)) {
    const bucket = buckets.get(name);
    const found = bucket === undefined ? [] : reader.rows(bucket);
    writer.beginBucket(name);
    let last: Uint8Array | undefined;
    for (const row of changed(name, found, options.first, raised)) {
      if (options.filter?.(name, row) !== false) writer.add(row.key, row.value);
      last = row.key;
      if (++rows % ROWS_PER_YIELD !== 0) continue;
      options.onProgress(reader.pagesRead / reader.pages);
      await new Promise((resolve) => void setImmediate(resolve));
    }
    if (name === 'key' && options.bumpRevision > 0) {
      raised = bumped(last === undefined ? 1 : mainRevision(last), options.bumpRevision);
      writer.add(encodeRevision(raised, 0), EMPTY);
    }
    writer.endBucket();
  }
  writer.finish();
  file.flush();
}

function bumped(revision: number, bump: number): number {
  if (revision + bump <= REVISION_MAX - SPARE_REVISIONS) return revision + bump;
  throw new Error(
    `raising revision ${revision} by ${bump} leaves too few revisions below quorate's limit of ${REVISION_MAX} (2^53 - 1): use a smaller --bump-revision`,
  );
}

/**
 * The rows of a bucket in the restored database. `raised` is the bumped revision, at which a compaction is scheduled.
 */
function changed(
  name: string,
  rows: Iterable<DatabaseRow>,
  first: Bootstrap,
  raised: number | undefined,
): Iterable<DatabaseRow> {
  if (name === 'members_removed') return [];
  if (name === 'members') {
    return first.members
      .map((member) => ({ key: utf8Encode(idText(member.id)), value: encodeMember(member) }))
      .sort((a, b) => byteOrder(idOf(a), idOf(b)));
  }
  return name === 'meta' ? changedMeta(rows, first, raised) : rows;
}

function changedMeta(rows: Iterable<DatabaseRow>, first: Bootstrap, raised: number | undefined): DatabaseRow[] {
  const found = new Map<string, Uint8Array>();
  for (const { key, value } of rows) found.set(Buffer.from(key).toString('latin1'), value);
  found.set(APPLIED.index, uint64(first.entries.length));
  found.set(APPLIED.term, uint64(1));
  found.set(APPLIED.confState, encodeConfState(bootConfState(first)));
  if (raised !== undefined) found.set('scheduledCompactRev', encodeRevision(raised, 0));
  return [...found]
    .sort(([a], [b]) => byteOrder(a, b))
    .map(([name, value]) => ({ key: Buffer.from(name, 'latin1'), value }));
}

function idOf({ key }: DatabaseRow): string {
  return Buffer.from(key).toString('latin1');
}

function byteOrder(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

function uint64(value: number): Uint8Array {
  const out = new Uint8Array(8);
  putUint64BE(out, 0, value);
  return out;
}
