/** Decodes and validates the rows of bucket `key`. Each is a version or a tombstone of a user key. */
import { getUint32BE } from '../../base/bytes.ts';
import { WireError } from '../../base/wire.ts';
import type { KeyVersion } from '../../mvcc/key-index.ts';
import { KeyValueHead } from '../../mvcc/key-value.ts';
import { REVISION_BYTES } from '../../mvcc/revision.ts';
import { DatabaseError } from './database-error.ts';
import type { LeafPage } from './pages.ts';

const UNDERSCORE = 0x5f;
const TOMBSTONE = 0x74;
/** Main revisions are exact numbers below 2^53. */
const MAIN_HIGH_MAX = 0x1f_ffff;

/** Reused for each row. The user key is in the page, from `keyStart` to `keyEnd`. */
export class VersionRow extends KeyValueHead implements KeyVersion {
  main = 0;
  sub = 0;
  valueBytes = 0;
  isTombstone = false;

  /** Throws DatabaseError. */
  readRow(leaf: LeafPage, row: number): void {
    const { page } = leaf;
    const [key, value, end] = [leaf.keyStart(row), leaf.valueStart(row), leaf.valueEnd(row)];
    this.#readRevision(page, key, value - key);
    const problem = this.#problemOf(page, value, end);
    if (problem !== undefined) throw new DatabaseError(`bucket key: ${problem}`);
    this.valueBytes = this.valueEnd - this.valueStart;
  }

  #readRevision(page: Uint8Array, at: number, bytes: number): void {
    this.isTombstone = bytes === REVISION_BYTES + 1;
    if (!this.isTombstone && bytes !== REVISION_BYTES) throw new DatabaseError(`bucket key: a key of ${bytes} bytes`);
    const high = getUint32BE(page, at);
    const isOne =
      high <= MAIN_HIGH_MAX &&
      page[at + 8] === UNDERSCORE &&
      getUint32BE(page, at + 9) === 0 &&
      (!this.isTombstone || page[at + REVISION_BYTES] === TOMBSTONE);
    if (!isOne) throw new DatabaseError('bucket key: a key that is no revision');
    this.main = high * 0x1_0000_0000 + getUint32BE(page, at + 4);
    this.sub = getUint32BE(page, at + 13);
  }

  #problemOf(page: Uint8Array, start: number, end: number): string | undefined {
    const { main, isTombstone } = this;
    try {
      this.read(page, start, end);
    } catch (error) {
      if (error instanceof WireError || error instanceof RangeError) return `revision ${main} does not decode`;
      throw error;
    }
    // A restore that raises the revision marks it with an empty row.
    if (end === start) return isTombstone ? `revision ${main} deletes nothing` : undefined;
    if (this.keyEnd === this.keyStart) return `revision ${main} has an empty key`;
    if (isTombstone) return undefined;
    const { createRevision, version, modRevision } = this;
    if (createRevision < 0 || createRevision > main || version < 0)
      return `revision ${main} has an invalid create revision or version`;
    if (modRevision !== main) return `revision ${main} holds what was written at ${modRevision}`;
    return undefined;
  }
}
