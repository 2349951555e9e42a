/** Reconciles the membership in an imported etcd database with the WAL. */
import { APPLIED } from '../mvcc/meta.ts';
import { messageOf } from '../base/thrown.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { ServerConfig } from '../config/server-config.ts';
import type { ConfState, Entry } from '../gen/raftpb.ts';
import type { Snapshot as SnapshotMark } from '../gen/walpb.ts';
import { idText, type Cluster } from '../membership/cluster.ts';
import { encodeMember } from '../membership/member.ts';
import { WriteBatch, type Backend } from '../mvcc/backend.ts';
import { WriteBuffer } from '../mvcc/write-buffer.ts';
import type { Logger } from '../ports/logger.ts';
import { encodeConfState } from '../server/raft/conf-state.ts';
import { membersAfter } from '../server/raft/forced-cluster.ts';
import { DatabaseError } from '../storage/bbolt/database-reader.ts';
import { commit } from '../storage/bbolt/fill-database.ts';
import { readStateMachines } from '../server/state/state-machines.ts';

export interface AdoptDeps {
  readonly config: ServerConfig;
  readonly logger: Logger;
  /**
   * The WAL's newest snapshot record at or before the database's applied index.
   * Undefined if the log starts at the cluster's bootstrap.
   */
  readonly mark: SnapshotMark | undefined;
  /** The conf changes after `mark`, up to the database's applied index. */
  readonly changes: readonly Entry[];
}

/**
 * Throws DatabaseError if a row of the database is invalid. The WAL is authoritative for the membership: a restored
 * database still has the voters of its original cluster, and etcd 3.5 may keep removed members, or list promoted
 * members as learners.
 */
export async function adoptRows(backend: Backend, deps: AdoptDeps): Promise<void> {
  const buffer = new WriteBuffer(backend);
  const batch = new WriteBatch();
  try {
    const { cluster } = machinesOf(buffer, deps.config);
    const confState = confStateOf(cluster, deps);
    batch.put('meta', utf8Encode(APPLIED.confState), encodeConfState(confState));
    correctMembers(cluster, confState, batch, deps.logger);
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

function confStateOf(cluster: Cluster, { mark, changes }: AdoptDeps): ConfState {
  const known = mark === undefined || mark.index === 0 ? NO_MEMBERS : mark.confState;
  // Up to etcd 3.4, a snapshot record has no conf state.
  const base = known ?? {
    ...NO_MEMBERS,
    voters: cluster.voters().map(({ id }) => id),
    learners: cluster.members().flatMap(({ id, isLearner }) => (isLearner ? [id] : [])),
  };
  if (known === undefined) return base;
  const { voters, learners } = membersAfter(base, changes);
  return { ...base, voters: [...voters].sort(ascending), learners: [...learners].sort(ascending) };
}

function correctMembers(cluster: Cluster, { voters, learners }: ConfState, batch: WriteBatch, logger: Logger): void {
  for (const member of cluster.members()) {
    const isLearner = learners.includes(member.id);
    const key = utf8Encode(idText(member.id));
    if (!isLearner && !voters.includes(member.id)) {
      logger.warn('dropped a member that is in the bbolt database but not in the Raft configuration', {
        member: idText(member.id),
      });
      batch.delete('members', key);
    } else if (isLearner !== member.isLearner) {
      logger.warn('corrected the learner status of a member in the bbolt database to match the Raft configuration', {
        member: idText(member.id),
      });
      batch.put('members', key, encodeMember({ ...member, isLearner }));
    }
  }
}

const NO_MEMBERS: ConfState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

function ascending(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
