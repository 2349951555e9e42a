/** Reconciles the membership in an imported etcd database with the WAL. */
import { APPLIED } from '#core/mvcc/meta.ts';
import { messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { ConfChangeType, decodeConfChange, EntryType, type ConfState, type Entry } from '#core/gen/raftpb.ts';
import type { Snapshot as SnapshotMark } from '#core/gen/walpb.ts';
import { idText, REMOVED_MARK, type Cluster } from '#core/membership/cluster.ts';
import { uint64Bytes } from '#core/membership/ids.ts';
import { encodeMember, type Member } from '#core/membership/member.ts';
import { WriteBatch, type Backend } from '#core/mvcc/backend.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Logger } from '#core/ports/logger.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { encodeConfState } from '#server/raft/conf-state.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { DatabaseError } from '#adapters/storage/bbolt/database-reader.ts';
import { commit } from '#adapters/storage/bbolt/fill-database.ts';
import { readStateMachines } from '#server/state/state-machines.ts';
import type { Attributes, LegacyState } from './legacy-state.ts';

export interface AdoptDeps {
  readonly config: ServerConfig;
  readonly logger: Logger;
  /**
   * The WAL's newest snapshot record at or before the database's applied index.
   * Undefined if the log starts at the cluster's bootstrap.
   */
  readonly mark: SnapshotMark | undefined;
  /** The v2 store at `mark`. */
  readonly legacy: LegacyState | undefined;
  /** The conf changes after `mark`, up to the database's applied index. */
  readonly changes: readonly Entry[];
  /** What the members have published after `mark`, oldest first. */
  readonly published: readonly Attributes[];
  /** The term of the applied entry, if the WAL records it. etcd 3.4 does not update the database's copy. */
  readonly term: number | undefined;
  /** The members that the recovery which created this data has given up. */
  readonly givenUp?: readonly bigint[] | undefined;
}

/**
 * Throws DatabaseError if a row of the database is invalid, and Error if the members are not recorded. The WAL is
 * authoritative for the membership: a restored database still has the voters of its original cluster, and after a
 * restore by etcdctl 3.4 also its members. etcd 3.5 may keep removed members, or list promoted members as learners.
 */
export async function adoptRows(backend: Backend, deps: AdoptDeps): Promise<void> {
  const buffer = new WriteBuffer(backend);
  const batch = new WriteBatch();
  try {
    const { cluster } = machinesOf(buffer, deps.config);
    const confState = confStateOf(cluster, deps);
    batch.put('meta', utf8Encode(APPLIED.confState), encodeConfState(confState));
    if (deps.term !== undefined) batch.put('meta', utf8Encode(APPLIED.term), uint64Bytes(BigInt(deps.term)));
    dropFormerMembers(cluster, confState, batch, deps.logger);
    correctMembers(cluster, confState, batch, deps);
    // Before the first election, no other member has a copy that would differ.
    if (deps.term === BOOTSTRAP_TERM)
      for (const id of deps.givenUp ?? []) batch.put('membersRemoved', utf8Encode(idText(id)), REMOVED_MARK);
  } finally {
    buffer.close();
  }
  await commit(backend, batch);
}

/** Loads the state machines. Throws DatabaseError if a row is invalid. */
export function machinesOf(buffer: WriteBuffer, config: ServerConfig): { cluster: Cluster } {
  try {
    return readStateMachines(buffer, config);
  } catch (error) {
    throw new DatabaseError(messageOf(error), { cause: error });
  }
}

/** Throws if it is not recorded. */
export function confStateAtMark({ config, mark, legacy }: Pick<AdoptDeps, 'config' | 'mark' | 'legacy'>): ConfState {
  // Up to etcd 3.4, a snapshot record has no conf state.
  const base = mark === undefined || mark.index === 0 ? NO_MEMBERS : (mark.confState ?? legacy?.confState);
  if (base === undefined) throw unknownMembers(config);
  return base;
}

function confStateOf(cluster: Cluster, deps: AdoptDeps): ConfState {
  const base = confStateAtMark(deps);
  const { voters, learners } = membersAfter(
    base,
    deps.changes.filter((entry) => !addsAbsentMember(entry, cluster)),
  );
  return { ...base, voters: [...voters].sort(ascending), learners: [...learners].sort(ascending) };
}

/**
 * etcd validates a change when it applies it, so the log also holds rejected additions, such as a repeated
 * `member add`. Only the database shows the outcome.
 */
function addsAbsentMember({ type, data }: Entry, cluster: Cluster): boolean {
  if (type !== EntryType.EntryConfChange) return false;
  const change = decodeConfChange(data);
  return change.type !== ConfChangeType.ConfChangeRemoveNode && cluster.member(change.nodeId) === undefined;
}

function dropFormerMembers(cluster: Cluster, { voters, learners }: ConfState, batch: WriteBatch, logger: Logger): void {
  for (const { id } of cluster.members()) {
    if (voters.includes(id) || learners.includes(id)) continue;
    logger.warn('dropped a member that is in the bbolt database but not in the Raft configuration', {
      member: idText(id),
    });
    batch.delete('members', utf8Encode(idText(id)));
  }
}

function correctMembers(cluster: Cluster, { voters, learners }: ConfState, batch: WriteBatch, deps: AdoptDeps): void {
  for (const id of [...voters, ...learners]) {
    const key = utf8Encode(idText(id));
    const stored = cluster.member(id);
    const recorded = { ...recordedMember(id, stored, deps), isLearner: learners.includes(id) };
    const member = withAttributes(recorded, [...(deps.legacy?.members ?? []), ...deps.published]);
    // A restored member can have the ID of one that the original cluster removed.
    if (cluster.isRemoved(id)) batch.delete('membersRemoved', key);
    const isSame = stored?.isLearner === member.isLearner && stored.peerURLs.join() === member.peerURLs.join();
    if (isSame && member === recorded) continue;
    deps.logger.warn('corrected a member in the bbolt database to match the Raft configuration', {
      member: idText(id),
      'peer-urls': member.peerURLs,
      'is-learner': member.isLearner,
    });
    batch.put('members', key, encodeMember(member));
  }
}

/** Before 3.5.20, etcd never updates a member's row, which therefore lacks what the member has published. */
export function withAttributes(member: Member, known: readonly Attributes[]): Member {
  const found = known.findLast(({ id, clientURLs }) => id === member.id && clientURLs.length > 0);
  if (found === undefined || member.clientURLs.length > 0) return member;
  return { ...member, name: found.name, clientURLs: found.clientURLs };
}

/** The v2 store has the right peer URLs unless the log has updated them since. */
function recordedMember(id: bigint, stored: Member | undefined, { config, legacy, changes }: AdoptDeps): Member {
  const snapped = legacy?.members.find((member) => member.id === id);
  const member = stored ?? snapped;
  if (member === undefined) throw unknownMembers(config);
  const isUpdated = changes.some(({ type, data }) => {
    const change = type === EntryType.EntryConfChange ? decodeConfChange(data) : undefined;
    return change?.type === ConfChangeType.ConfChangeUpdateNode && change.nodeId === id;
  });
  return snapped === undefined || isUpdated ? member : { ...member, peerURLs: snapped.peerURLs };
}

function unknownMembers({ dataDir }: ServerConfig): Error {
  return new Error(
    `the members of the cluster cannot be determined, because the newest .snap file in ${dataDir} is missing or damaged: ` +
      'restore a snapshot with `quorate snapshot restore`, or replace this member',
  );
}

const NO_MEMBERS: ConfState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

function ascending(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
