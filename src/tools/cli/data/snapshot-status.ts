/** `snapshot status`: what a snapshot file holds. */
import { crc32c } from '#core/base/crc32c.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { humanSize } from '#core/base/human-size.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import type { DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import type { Fact } from '../write-out.ts';
import { checkAnyHash, mainRevision, withDatabase } from '#member/restore/snapshot-file.ts';

export interface SnapshotStatus {
  /** CRC-32C over all buckets in order: their names, and then each row's key and value. */
  readonly hash: number;
  /** 0 if the `key` bucket is empty. */
  readonly revision: number;
  /** Rows of all buckets. */
  readonly totalKey: number;
  readonly totalSize: number;
}

/** Rejects if the file's checksum is wrong. `warn` is called if it has none. */
export function snapshotStatus(path: string, warn: (text: string) => void = () => {}): Promise<SnapshotStatus> {
  return withDatabase(path, async (reader, file) => {
    const progress = await startProgress('Reading');
    try {
      const isVerified = await checkAnyHash(path, file, (share) => progress.update(share / 2));
      const status = statusOf(reader, (share) => progress.update((1 + share) / 2));
      if (!isVerified)
        warn(`${path} has no checksum, so its values are not verified, and a restore needs --skip-hash-check`);
      return status;
    } finally {
      progress.stop();
    }
  });
}

function statusOf(reader: DatabaseReader, onProgress: (share: number) => void): SnapshotStatus {
  let hash = 0;
  let revision = 0;
  let totalKey = 0;
  for (const [name, bucket] of reader.buckets()) {
    hash = crc32c(hash, utf8Encode(name));
    for (const { key, value } of reader.rows(bucket)) {
      hash = crc32c(crc32c(hash, key), value);
      if (name === 'key') revision = mainRevision(key);
      if (++totalKey % 10_000 === 0) onProgress(reader.pagesRead / reader.pages);
    }
  }
  return { hash, revision, totalKey, totalSize: reader.sizeBytes };
}

export function statusFacts({ hash, revision, totalKey, totalSize }: SnapshotStatus): Fact[] {
  return [
    { json: 'hash', field: 'Hash', column: 'hash', value: hash, text: hash.toString(16) },
    { json: 'revision', field: 'Revision', column: 'revision', value: revision },
    { json: 'totalKey', field: 'Keys', column: 'total keys', value: totalKey },
    { json: 'totalSize', field: 'Size', column: 'total size', value: totalSize, text: humanSize(totalSize) },
  ];
}
