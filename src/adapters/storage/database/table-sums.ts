/**
 * The sum of the block checksums of each table, modulo 2^32. A lost or misdirected write leaves an outdated block with a
 * valid checksum. The sum reveals it to any scan that reads the table from its first block to its last.
 */
import { getUint32LE, putUint32LE } from '#core/base/bytes.ts';
import { TABLES, type Table } from '#core/mvcc/backend.ts';

const SUM_BYTES = 4;

export class TableSums {
  /** Little endian, in the order of TABLES. */
  readonly bytes = new Uint8Array(TABLES.length * SUM_BYTES);

  /** Sums that `stored` lacks are 0. */
  constructor(stored?: Uint8Array) {
    if (stored !== undefined) this.bytes.set(stored.subarray(0, this.bytes.length));
  }

  of(table: Table): number {
    return getUint32LE(this.bytes, offsetOf(table));
  }

  add(table: Table, summand: number): void {
    putUint32LE(this.bytes, offsetOf(table), (this.of(table) + summand) >>> 0);
  }
}

function offsetOf(table: Table): number {
  return (TABLES as readonly Table[]).indexOf(table) * SUM_BYTES;
}
