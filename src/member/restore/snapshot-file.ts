/** Reads a snapshot file, or the database file of a stopped etcd member. */
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { getUint64BE } from '#core/base/bytes.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { File } from '#core/ports/file-system.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { isGuard } from '#adapters/storage/bbolt/guard.ts';
import { withFileKind } from '#adapters/storage/file-kind.ts';
import { checkRevisionLimit } from '#core/mvcc/revision.ts';

const SHA256_BYTES = 32;
/** A database's size is a multiple of this, so the remainder reveals a trailing checksum. */
const SECTOR_BYTES = 512;
const CHUNK_BYTES = 1024 * 1024;
/** Chunks hashed per event-loop iteration. */
const CHUNKS_PER_YIELD = 16;

/** Runs `body` with the file open. A DatabaseError becomes a one-line Error that names the file. */
export async function withDatabase<T>(
  path: string,
  body: (reader: DatabaseReader, file: File) => Promise<T>,
): Promise<T> {
  const file = openFile(path);
  try {
    return await body(new DatabaseReader(file), file);
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    if (isGuard(new NodeFileSystem(), path)) {
      throw new Error(
        `${path}: this file belongs to a quorate data directory; export it with quorate snapshot save --data-dir DIR FILE`,
        { cause: error },
      );
    }
    throw new Error(`${path}: invalid database: ${withFileKind(error.message, new NodeFileSystem(), path)}`, {
      cause: error,
    });
  } finally {
    file.close();
  }
}

function openFile(path: string): File {
  try {
    if (statSync(path).isDirectory())
      throw new Error(`${path} is a directory: export a data directory with quorate snapshot save --data-dir DIR FILE`);
    return new NodeFileSystem().open(path, 'read');
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error;
    throw new Error(error.code === 'ENOENT' ? `stat ${path}: no such file or directory` : error.message, {
      cause: error,
    });
  }
}

export function hasHash(file: File): boolean {
  return file.size() % SECTOR_BYTES === SHA256_BYTES;
}

/**
 * Resolves to false for a database without a checksum, as in a data directory. Throws if the checksum is wrong, or if
 * the file has another length than either kind.
 */
export async function checkAnyHash(path: string, file: File, onProgress: (share: number) => void): Promise<boolean> {
  if (file.size() % SECTOR_BYTES === 0) return false;
  if (!hasHash(file)) throw new Error(`${path}: the checksum at its end is cut short, or other bytes were appended`);
  await checkHash(path, file, onProgress);
  return true;
}

/** Throws where the checksum at the end is missing or wrong. */
export async function checkHash(path: string, file: File, onProgress: (share: number) => void): Promise<void> {
  const size = file.size();
  if (!hasHash(file)) {
    throw new Error(`${path}: snapshot missing hash but --skip-hash-check=false`);
  }
  const end = size - SHA256_BYTES;
  const hash = createHash('sha256');
  const buffer = new Uint8Array(CHUNK_BYTES);
  for (let at = 0, chunks = 1; at < end; at += CHUNK_BYTES, chunks++) {
    const chunk = buffer.subarray(0, Math.min(CHUNK_BYTES, end - at));
    if (file.read(chunk, at) !== chunk.length) throw new Error(`${path}: cannot be read`);
    hash.update(chunk);
    onProgress(at / end);
    if (chunks % CHUNKS_PER_YIELD === 0) await new Promise((resolve) => void setImmediate(resolve));
  }
  const expected = new Uint8Array(SHA256_BYTES);
  file.read(expected, end);
  const found = hash.digest();
  if (!found.equals(expected)) {
    throw new Error(`${path}: expected sha256 ${Buffer.from(expected).toString('hex')}, got ${found.toString('hex')}`);
  }
}

/** The main revision in a key of bucket `key`. Throws DatabaseError, or an Error if it is above the limit. */
export function mainRevision(key: Uint8Array): number {
  if (key.length !== 17 && key.length !== 18) throw new DatabaseError(`bucket key: a key of ${key.length} bytes`);
  const main = getUint64BE(key, 0);
  if (main > 2 ** 63) throw new DatabaseError('bucket key: a key that is no revision');
  checkRevisionLimit(key);
  return main;
}
