/** Estimates the size of a range in key order from the index, at a small part of the cost of reading its values. */
import { successor } from '../base/bytes.ts';
import type { Job } from '../ports/job.ts';
import { END, liveScan, scanEnd } from './live-scan.ts';
import { passes, readRevision, type RangeQuery, type RangeSource } from './range.ts';

type Source = Pick<RangeSource, 'reader' | 'currentRev' | 'compactRev'>;

export interface SizeBounds {
  readonly keysMax: number;
  readonly bytesMax: number;
}

/**
 * Sums keys and values until the range ends, or the sum or the scan exceeds its bound. Each step reads the current
 * revision, whichever the query names, so the job pins nothing. It throws Compacted or FutureRev if the read would.
 */
export class RangeSizeJob implements Job<number> {
  readonly #source: Source;
  readonly #query: RangeQuery;
  readonly #bytesMax: number;
  #begin: Uint8Array;
  #leftKeys: number;
  #bytes = 0;

  constructor(source: Source, query: RangeQuery, { keysMax, bytesMax }: SizeBounds) {
    this.#source = source;
    this.#query = query;
    this.#bytesMax = bytesMax;
    this.#begin = query.key;
    this.#leftKeys = query.limit > 0 ? Math.min(query.limit, keysMax) : keysMax;
  }

  step(units: number): boolean {
    const { reader, currentRev } = this.#source;
    const query = this.#query;
    readRevision(this.#source, query.revision);
    const scan = liveScan(reader, this.#begin, scanEnd(query.key, query.rangeEnd), currentRev, currentRev);
    try {
      for (let done = 0; done < Math.max(units, 1); done++) {
        // At the current revision, every key of the scan is live.
        if (scan.advance() === END) return true;
        const version = scan.version();
        if (passes(query, version)) this.#bytes += scan.key.length + (query.keysOnly ? 0 : version.valueBytes);
        if (--this.#leftKeys <= 0 || this.#bytes > this.#bytesMax) return true;
      }
      this.#begin = successor(scan.key);
      return false;
    } finally {
      scan.close();
    }
  }

  result(): number {
    return this.#bytes;
  }

  close(): void {}
}
