/**
 * The .snap files that etcd up to 3.7 keeps beside its database: one for each snapshot mark in the WAL, with the members and
 * the v2 store at that index. quorate writes one for a restored directory, because etcd and its tools expect it.
 */
import { crc32c } from '#core/base/crc32c.ts';
import { encodeSnapshot, type SnapshotInit } from '#core/gen/raftpb.ts';
import { encodeSnapshot as encodeEnvelope } from '#core/gen/snappb.ts';
import type { FileSystem } from '#core/ports/file-system.ts';

const DIR_MODE = 0o700;
const TEMP_SUFFIX = '.tmp';

/** Writes the file for `snapshot`, which must have metadata; it is on disk when this returns. `dir`: member/snap. */
export function writeSnapFile(fs: FileSystem, dir: string, snapshot: SnapshotInit): void {
  const { index = 0, term = 0 } = snapshot.metadata ?? {};
  if (index === 0) throw new Error('a snapshot file needs an index');
  const data = encodeSnapshot(snapshot);
  const bytes = encodeEnvelope({ crc: crc32c(0, data), data });
  fs.makeDir(dir, DIR_MODE);
  const path = `${dir}/${snapName(term, index)}`;
  const temporary = `${path}${TEMP_SUFFIX}`;
  if (fs.exists(temporary)) fs.remove(temporary);
  const file = fs.open(temporary, 'create');
  try {
    file.writeDurable(bytes, 0);
  } finally {
    file.close();
  }
  fs.rename(temporary, path);
  fs.syncDir(dir);
}

export function snapName(term: number, index: number): string {
  return `${hex16(term)}-${hex16(index)}.snap`;
}

function hex16(value: number): string {
  return value.toString(16).padStart(16, '0');
}
