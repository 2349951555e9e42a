/** Decodes and validates the rows of bucket `key`. Each is a version or a tombstone of a user key. */
import { getUint32BE } from '#core/base/bytes.ts';
import { WireError } from '#core/base/wire.ts';
import type { KeyVersion } from '#core/mvcc/key-index.ts';
import { KeyValueHead } from '#core/mvcc/key-value.ts';
import { REVISION_BYTES } from '#core/mvcc/revision.ts';
import { DatabaseError } from './database-error.ts';

const UNDERSCORE = 0x5f;
const TOMBSTONE = 0x74;
/** Main revisions are positive 64-bit integers. One above REVISION_MAX is rounded here, but is no damage. */
const MAIN_HIGH_MAX = 0x7fff_ffff;

/** Reused for each row. The user key is in the row's value, from `keyStart` to `keyEnd`. */
export class VersionRow extends KeyValueHead implements KeyVersion {
  main = 0;
  sub = 0;
  valueBytes = 0;
  isTombstone = false;

  /** Throws DatabaseError. */
  readRow(key: Uint8Array, value: Uint8Array): void {
    this.#readRevision(key);
    const problem = this.#problemOf(value);
    if (problem !== undefined) throw new DatabaseError(`bucket key: ${problem}`);
    this.valueBytes = this.valueEnd - this.valueStart;
  }

  #readRevision(key: Uint8Array): void {
    const bytes = key.length;
    this.isTombstone = bytes === REVISION_BYTES + 1;
    if (!this.isTombstone && bytes !== REVISION_BYTES) throw new DatabaseError(`bucket key: a key of ${bytes} bytes`);
    const high = getUint32BE(key, 0);
    const isOne =
      high <= MAIN_HIGH_MAX &&
      key[8] === UNDERSCORE &&
      getUint32BE(key, 9) === 0 &&
      (!this.isTombstone || key[REVISION_BYTES] === TOMBSTONE);
    if (!isOne) throw new DatabaseError('bucket key: a key that is no revision');
    this.main = high * 0x1_0000_0000 + getUint32BE(key, 4);
    this.sub = getUint32BE(key, 13);
  }

  #problemOf(value: Uint8Array): string | undefined {
    const { main, isTombstone } = this;
    try {
      this.read(value, 0, value.length);
    } catch (error) {
      if (error instanceof WireError || error instanceof RangeError) return `revision ${main} does not decode`;
      throw error;
    }
    // A restore that raises the revision marks it with an empty row.
    if (value.length === 0) return isTombstone ? `revision ${main} deletes nothing` : undefined;
    if (this.keyEnd === this.keyStart) return `revision ${main} has an empty key`;
    if (isTombstone) return undefined;
    const { createRevision, version, modRevision } = this;
    if (createRevision < 0 || createRevision > main || version < 0)
      return `revision ${main} has an invalid create revision or version`;
    if (modRevision !== main) return `revision ${main} holds what was written at ${modRevision}`;
    return undefined;
  }
}
