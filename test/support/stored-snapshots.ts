/** Reads the .snap files of a directory, etcd's or ours. */
import { crc32c } from '#core/base/crc32c.ts';
import { decodeSnapshot, type Snapshot } from '#core/gen/raftpb.ts';
import { decodeSnapshot as decodeEnvelope } from '#core/gen/snappb.ts';
import type { FileSystem } from '#core/ports/file-system.ts';

export interface SnapFileName {
  readonly term: number;
  readonly index: number;
  readonly name: string;
}

export class StoredSnapshots {
  readonly #fs: FileSystem;
  readonly #dir: string;

  /** `dir`: member/snap. */
  constructor(fs: FileSystem, dir: string) {
    this.#fs = fs;
    this.#dir = dir;
  }

  /** By term and index, the oldest first. */
  list(): SnapFileName[] {
    if (!this.#fs.exists(this.#dir)) return [];
    const files = this.#fs.list(this.#dir).flatMap((name) => parseSnapName(name) ?? []);
    return files.sort((a, b) => a.term - b.term || a.index - b.index);
  }

  /** Throws where the file is damaged. */
  read({ name }: SnapFileName): Snapshot {
    using file = this.#fs.open(`${this.#dir}/${name}`, 'read');
    const bytes = new Uint8Array(file.size());
    const { crc, data } = decodeEnvelope(bytes.subarray(0, file.read(bytes, 0)));
    if (data.length === 0 || crc32c(0, data) !== crc) throw new Error(`${name}: the checksum is wrong`);
    return decodeSnapshot(data);
  }

  /** Returns undefined if there is no snapshot. */
  newest(): Snapshot | undefined {
    const last = this.list().at(-1);
    return last && this.read(last);
  }
}

function parseSnapName(name: string): SnapFileName | undefined {
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/.exec(name);
  if (match === null) return undefined;
  return { term: Number.parseInt(match[1] as string, 16), index: Number.parseInt(match[2] as string, 16), name };
}
