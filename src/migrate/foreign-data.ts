/** Detects data that is not this member's own: etcd's is migrated, and another member's is rejected. */
import { join } from 'node:path';
import { equalBytes } from '../base/bytes.ts';
import { uint64Bytes } from '../membership/ids.ts';
import type { Reader } from '../mvcc/backend.ts';
import { MEMBER_IDENTITY } from '../mvcc/meta.ts';
import type { WriteBuffer } from '../mvcc/write-buffer.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { isGuard } from '../storage/bbolt/guard.ts';

/** File name of etcd's database, and of the guard that replaces it. */
export const ETCDS = 'db';
/**
 * Marks a migration in progress, and contains the name of the directory that receives the original data. It exists from
 * before the WAL is copied until everything has been set aside.
 */
export const MARKER = 'import.v2.aside';
export const FORMAT_1_MARKER = 'import.aside';

export interface MemberIds {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/**
 * Whether member/snap has etcd data to migrate. A bbolt database next to the LMDB file `own` is not migrated, because
 * the WAL holds its writes.
 */
export function hasEtcdData(files: FileSystem, dir: string, own: string): boolean {
  if (files.exists(join(dir, MARKER))) return true;
  const path = join(dir, ETCDS);
  return !files.exists(own) && files.exists(path) && !isGuard(files, path);
}

/**
 * Records the member and cluster IDs in the database at its first start. Later it throws if the WAL has other IDs, as
 * with a wrong --wal-dir.
 */
export function checkIdentity(buffer: WriteBuffer, own: MemberIds, dataDir: string, walDir: string): void {
  const stored = buffer.get('meta', MEMBER_IDENTITY);
  const bytes = identityOf(own);
  if (stored === undefined) {
    buffer.put('meta', MEMBER_IDENTITY, bytes);
    return;
  }
  if (equalBytes(stored, bytes)) return;
  throw new Error(`the database in ${dataDir} is ${shown(stored)}, the WAL in ${walDir} is ${shown(bytes)}`);
}

/** False if the database records other IDs. */
export function isOwnedBy(database: Reader, own: MemberIds): boolean {
  const stored = database.get('meta', MEMBER_IDENTITY);
  return stored === undefined || equalBytes(stored, identityOf(own));
}

function identityOf({ memberId, clusterId }: MemberIds): Uint8Array {
  return new Uint8Array([...uint64Bytes(memberId), ...uint64Bytes(clusterId)]);
}

function shown(identity: Uint8Array): string {
  const view = new DataView(identity.buffer, identity.byteOffset, identity.byteLength);
  const [member, cluster] = [view.getBigUint64(0), view.getBigUint64(8)];
  return `that of member ${member.toString(16)} of cluster ${cluster.toString(16)}`;
}
