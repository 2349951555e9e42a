/** Zero-copy visitors of stored values. */
import { EMPTY } from '../base/bytes.ts';
import { VIEWED_BYTES_MIN, crc32cOfView, crc32cRange } from '../base/crc32c.ts';
import type { ValueVisitor, Cursor } from './backend.ts';

/** A running CRC-32C over all bytes that it visits. */
export interface RunningChecksum extends ValueVisitor {
  readonly value: number;
}

export class Checksum implements RunningChecksum {
  #crc = 0;
  /** A view of the previous value's buffer. Most values lie in the same buffer as the one before. */
  #viewed = EMPTY;
  #view = new DataView(EMPTY.buffer);

  get value(): number {
    return this.#crc;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    if (end - start < VIEWED_BYTES_MIN) {
      this.#crc = crc32cRange(this.#crc, bytes, start, end);
      return;
    }
    if (bytes !== this.#viewed) {
      this.#viewed = bytes;
      this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    this.#crc = crc32cOfView(this.#crc, this.#view, start, end);
  }
}

/** As etcd hashes a row: its key, then its value. */
export function hashRow(row: Cursor, checksum: RunningChecksum): void {
  row.visitKey(checksum);
  row.visitValue(checksum);
}

/** Copying this many bytes counts as one unit of a job's work. */
export const BYTES_PER_UNIT = 4096;

/** Passes values on and counts the work that they make, so that a step with large ones is no longer than a step with small ones. */
export class WorkMeter implements ValueVisitor {
  units = 0;
  readonly #visitor: ValueVisitor;

  constructor(visitor: ValueVisitor) {
    this.#visitor = visitor;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.units += 1 + Math.floor((end - start) / BYTES_PER_UNIT);
    this.#visitor.take(bytes, start, end);
  }
}
