/** Reads from etcd's files, without converting them, who the member's peers are and whether authentication is on. */
import { messageOf } from '#core/base/thrown.ts';
import { WireError } from '#core/base/wire.ts';
import { decodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { ConfChangeType, decodeConfChange, EntryType, type Entry } from '#core/gen/raftpb.ts';
import { decodeMember, type Member } from '#core/membership/member.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { DatabaseError, type DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { confStateAtMark, withAttributes, type AdoptDeps } from './adopted-rows.ts';

export interface StoredCluster {
  readonly peers: readonly Member[];
  readonly hasAuth: boolean;
}

export interface EtcdFiles extends Pick<AdoptDeps, 'config' | 'mark' | 'legacy' | 'published'> {
  readonly memberId: bigint;
  readonly reader: DatabaseReader;
  /** The conf changes after `mark`, up to the end of the log. */
  readonly changes: readonly Entry[];
  /** The entries that the database has not applied. */
  readonly tail: readonly Entry[];
}

/** As in adopted-rows.ts, the log decides who is a member. */
export function storedCluster(files: EtcdFiles): StoredCluster {
  const { memberId, reader, legacy, changes, published, tail } = files;
  const { voters, learners } = membersAfter(confStateAtMark(files), changes);
  const rows = rowsOf(reader, 'members').map(({ value }) => memberOfRow(value));
  const described = [...(legacy?.members ?? []), ...rows, ...tail.flatMap(memberIn)];
  const peers = [...voters, ...learners]
    .filter((id) => id !== memberId)
    .flatMap((id) => described.findLast((member) => member.id === id && member.peerURLs.length > 0) ?? [])
    .map((peer) => withAttributes(peer, [...described, ...published]));
  const isStoredOn = rowsOf(reader, 'auth').some(
    ({ key, value }) => Buffer.from(key).toString() === 'authEnabled' && value[0] === 1,
  );
  return { peers, hasAuth: isStoredOn || tail.some((entry) => requestIn(entry)?.authEnable !== undefined) };
}

export function rowsOf(reader: DatabaseReader, name: string): { key: Uint8Array; value: Uint8Array }[] {
  const bucket = reader.buckets().get(name);
  return bucket === undefined ? [] : [...reader.rows(bucket)];
}

/** undefined for an entry that is no request of the v3 API. */
export function requestIn({ type, data }: Entry): ReturnType<typeof decodeInternalRaftRequest> | undefined {
  if (type !== EntryType.EntryNormal || data.length === 0) return undefined;
  try {
    return decodeInternalRaftRequest(data);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

function memberOfRow(value: Uint8Array): Member {
  try {
    return decodeMember(value);
  } catch (error) {
    throw new DatabaseError(messageOf(error), { cause: error });
  }
}

/** The member that an entry adds or updates. */
function memberIn({ type, data }: Entry): Member[] {
  if (type !== EntryType.EntryConfChange) return [];
  const change = decodeConfChange(data);
  return change.type === ConfChangeType.ConfChangeRemoveNode || change.context.length === 0
    ? []
    : [decodeMember(change.context)];
}
