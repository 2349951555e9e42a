/** The Raft state in a database that is about to be restored. The restore replaces it. */
import { getUint64BE } from '../../base/bytes.ts';
import { decodeMember, type Member } from '../../membership/member.ts';
import { APPLIED } from '../../mvcc/meta.ts';
import type { DatabaseRow } from '../../storage/bbolt/database-reader.ts';
import { withDatabase } from './snapshot-file.ts';

export interface RaftState {
  readonly appliedIndex: number;
  readonly voters: readonly Member[];
}

export function readRaftState(file: string): Promise<RaftState> {
  return withDatabase(file, (reader) => {
    const rowsOf = (name: string): Iterable<DatabaseRow> => {
      const bucket = reader.buckets().get(name);
      return bucket === undefined ? [] : reader.rows(bucket);
    };
    let appliedIndex = 0;
    for (const { key, value } of rowsOf('meta')) {
      if (Buffer.from(key).toString('latin1') === APPLIED.index) appliedIndex = getUint64BE(value, 0);
    }
    const members = Array.from(rowsOf('members'), ({ value }) => decodeMember(value));
    return Promise.resolve({ appliedIndex, voters: members.filter(({ isLearner }) => !isLearner) });
  });
}
