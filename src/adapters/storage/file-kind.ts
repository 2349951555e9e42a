/** Names a file that was given in place of a snapshot. */
import { getUint32LE } from '#core/base/bytes.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { META_MAGIC, PAGE_HEADER_BYTES } from './bbolt/format.ts';
import { MAGIC as LMDB_MAGIC } from './lmdb/meta-pages.ts';

const HEAD_BYTES = 512;
const LMDB_MAGIC_OFFSET = 24;
const TEXT_SHOWN_MAX = 60;
const EXPORT = 'export that with `quorate snapshot save --data-dir DIR FILE`';

const compressed = (format: string): string => `compressed with ${format}: decompress it first`;
const archive = (format: string): string => `a ${format} archive: extract the snapshot first`;

/** Each signature has one character per byte. */
const SIGNATURES: readonly (readonly [offset: number, signature: string, kind: string])[] = [
  [0, '\x1f\x8b', compressed('gzip')],
  [0, '\x28\xb5\x2f\xfd', compressed('zstd')],
  [0, '\xfd7zXZ\0', compressed('xz')],
  [0, 'BZh', compressed('bzip2')],
  [0, '\x04\x22\x4d\x18', compressed('lz4')],
  [0, 'PK\x03\x04', archive('zip')],
  [257, 'ustar', archive('tar')],
  [0, 'Salted__', 'encrypted with OpenSSL: decrypt it first'],
  [0, 'age-encryption.org/', 'encrypted with age: decrypt it first'],
  [0, 'QRBACKUP', 'an object of a continuous backup: restore the backup with `quorate restore --from URL`'],
];

/** Adds what the file is to `problem`, unless it is a bbolt database or of an unknown kind. */
export function withFileKind(problem: string, files: FileSystem, path: string): string {
  const kind = kindOf(path, readHead(files, path));
  return kind === undefined ? problem : `${problem}; the file is ${kind}`;
}

function readHead(files: FileSystem, path: string): Buffer {
  using file = files.open(path, 'read');
  const head = Buffer.alloc(HEAD_BYTES);
  return head.subarray(0, file.read(head, 0));
}

function kindOf(path: string, head: Buffer): string | undefined {
  const hasMagic = (offset: number, magic: number): boolean =>
    head.length >= offset + 4 && getUint32LE(head, offset) === magic;
  if (head.length === 0) return 'empty';
  if (hasMagic(PAGE_HEADER_BYTES, META_MAGIC)) return undefined;
  if (hasMagic(LMDB_MAGIC_OFFSET, LMDB_MAGIC)) return `the database of a quorate data directory: ${EXPORT}`;
  const text = head.toString('latin1');
  const signed = SIGNATURES.find(([offset, signature]) => text.startsWith(signature, offset));
  if (signed !== undefined) return signed[2];
  if (path.endsWith('.wal')) return `a WAL segment of a data directory: ${EXPORT}`;
  if (path.endsWith('.snap')) return `a Raft snapshot of a data directory, and holds no keys: ${EXPORT}`;
  if (head.every((byte) => byte === 0)) return 'zeroed at its beginning';
  if (!/^[\t\n\r -~]+$/.test(text)) return undefined;
  return `text, which begins with ${JSON.stringify(text.trim().slice(0, TEXT_SHOWN_MAX))}`;
}
