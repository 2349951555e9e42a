/** Detects a database and a WAL that belong to different members. */
import { equalBytes } from '#core/base/bytes.ts';
import { uint64Bytes } from '#core/membership/ids.ts';
import type { Reader } from '#core/mvcc/backend.ts';
import { MEMBER_IDENTITY } from '#core/mvcc/meta.ts';
import type { WriteBuffer } from '#core/mvcc/write-buffer.ts';

export interface MemberIds {
  readonly memberId: bigint;
  readonly clusterId: bigint;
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
