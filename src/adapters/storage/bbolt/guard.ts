/**
 * The guard file, which replaces etcd's database in a data directory that quorate uses.
 *
 * The WAL alone does not hold all keys: imported data and the effects of compacted entries are only in the LMDB
 * database. If etcd found the WAL without a bbolt database, it would serve the remaining keys and report itself
 * healthy. The guard makes it refuse to start. etcd sees a database of an unknown version ("version mismatch") rather
 * than an invalid one, which operators tend to delete. An operator who opens the file sees an explanation.
 */
import { utf8Encode } from '#core/base/utf8.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { META_MAGIC, PAGE_BYTES, PAGE_HEADER_BYTES } from './format.ts';
import { fileStartsWith } from '../atomic-files.ts';

/** Exactly as long as the page header that it replaces. The meta follows it. */
const BEGINNING = utf8Encode("quorate's data: ");
const TEXT = `
This data directory belongs to quorate. This file keeps an etcd from starting on it,
because that etcd would serve only a part of the keys. DO NOT DELETE IT.

To go on: start quorate on this directory.
To go back to etcd: stop quorate, then convert the directory:

  quorate to-etcd --data-dir THIS-DIRECTORY

docs/migrate-from-etcd.md has the whole procedure, for one member and for a cluster.
`;

/** The guard has two pages, the minimum that bbolt reads. */
export function guardBytes(): Uint8Array {
  const bytes = new Uint8Array(2 * PAGE_BYTES);
  bytes.set(BEGINNING);
  const text = utf8Encode(TEXT);
  new DataView(bytes.buffer).setUint32(PAGE_HEADER_BYTES, META_MAGIC, true);
  // The four bytes of the version field are newlines, so that the file still reads as text.
  bytes.fill(0x0a, PAGE_HEADER_BYTES + 4, PAGE_HEADER_BYTES + 8);
  bytes.set(text, PAGE_HEADER_BYTES + 8);
  return bytes;
}

/** Whether the file, which must exist, is one that guardBytes() made, of this or another release. */
export function isGuard(files: FileSystem, path: string): boolean {
  return fileStartsWith(files, path, BEGINNING);
}
