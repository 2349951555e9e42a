/**
 * The format guard, which takes the name of the format 1 database in a directory of format 2.
 *
 * Releases that know only format 1 would otherwise find no database, and would replay the WAL or serve an empty store.
 * They take the guard for an LMDB file of an unknown version, and exit.
 */
import { join } from 'node:path';
import { putUint32LE } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { fileStartsWith, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';
import { MAGIC } from '#adapters/storage/lmdb/meta-pages.ts';

/** Exactly as long as the page header that it replaces. LMDB's magic number follows it. */
const BEGINNING = utf8Encode('quorate storage format 2');
/** The first four newlines are the version field. */
const TEXT = `\n\n\n\n
This data directory has storage format 2, and its database is ${DATABASE_FILE}.
This file keeps releases that know only format 1 from starting on the directory,
because they would not find the data. DO NOT DELETE IT.

To continue, start a release that supports format 2.
docs/upgrade.md says which releases you can return to.
`;

export function formatGuardBytes(): Uint8Array {
  const text = utf8Encode(TEXT);
  const bytes = new Uint8Array(BEGINNING.length + 4 + text.length);
  bytes.set(BEGINNING);
  putUint32LE(bytes, BEGINNING.length, MAGIC);
  bytes.set(text, BEGINNING.length + 4);
  return bytes;
}

/** `dir` is member/snap. */
export function hasFormatGuard(files: FileSystem, dir: string): boolean {
  const path = join(dir, FORMAT_1_FILE);
  return files.exists(path) && fileStartsWith(files, path, BEGINNING);
}

/** Installs the guard durably, unless it exists. It atomically replaces a database of format 1. */
export function installFormatGuard(files: FileSystem, dir: string): void {
  if (hasFormatGuard(files, dir)) return;
  // The guard declares UPGRADE_FILE complete, so the creation or removal of that file must be durable first.
  files.syncDir(dir);
  writeFileAtomic(files, join(dir, FORMAT_1_FILE), formatGuardBytes());
}
