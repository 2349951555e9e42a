/** Fills the tables that follow from the live keys (leaseKeys, runs), once table `cur` is complete. */
import { EMPTY, successor } from '../base/bytes.ts';
import type { Job } from '../ports/job.ts';
import { CountIndex } from './count-index.ts';
import { decodePointer } from './key-index.ts';
import { leaseKeyRow } from './lease-keys.ts';
import type { WriteBuffer } from './write-buffer.ts';

const FIRST_KEY = new Uint8Array([0]);

/**
 * Runs before the store is opened. The owner of the buffer flushes it as it fills. The result is the number of live
 * keys.
 */
export class LiveIndexJob implements Job<number> {
  readonly #buffer: WriteBuffer;
  /** The live keys before this one are done; undefined when all are. */
  #position: Uint8Array | undefined = FIRST_KEY;
  #keys = 0;

  constructor(buffer: WriteBuffer) {
    this.#buffer = buffer;
  }

  step(units: number): boolean {
    if (this.#position === undefined) return true;
    this.#position = this.#indexLeases(this.#position, units);
    if (this.#position !== undefined) return false;
    CountIndex.read(this.#buffer, 0).save(this.#buffer);
    return true;
  }

  result(): number {
    return this.#keys;
  }

  close(): void {
    this.#position = undefined;
  }

  /** Returns the key to continue at; undefined at the end. */
  #indexLeases(from: Uint8Array, units: number): Uint8Array | undefined {
    const rows: Uint8Array[] = [];
    const cursor = this.#buffer.cursor('cur');
    let last = EMPTY;
    let isFound = cursor.seek(from);
    for (let i = 0; isFound && i < units; i++) {
      last = cursor.key;
      const { lease } = decodePointer(cursor.value);
      if (lease !== 0n) rows.push(leaseKeyRow(lease, last));
      this.#keys++;
      isFound = cursor.next();
    }
    cursor.close();
    for (const row of rows) this.#buffer.put('leaseKeys', row, EMPTY);
    return isFound ? successor(last) : undefined;
  }
}
