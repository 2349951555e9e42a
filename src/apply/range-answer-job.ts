/** A range read into the message that answers it, in slices. */
import type { BlockPool } from '../base/block-pool.ts';
import type { Borrower, Reader } from '../mvcc/backend.ts';
import { handedRangeJob, type HandedRange } from '../mvcc/handed-range.ts';
import { type ChunkCut, ChunkTaker } from '../mvcc/range-chunk.ts';
import type { KeyValueTaker, RangeJob } from '../mvcc/range.ts';
import type { Job } from '../ports/job.ts';
import { RangeBlocksBuilder } from './range-response-builder.ts';

/** Reads into memory that it counts. */
export interface AnswerJob<T> extends Job<T> {
  readonly heldBytes: number;
}

export interface RangeAnswer<Builder> {
  /** Holds the KeyValues. */
  readonly builder: Builder;
  readonly revision: number;
  readonly count: number;
  readonly more: boolean;
  /** Of a chunk that others follow. */
  readonly cut: ChunkCut | undefined;
}

export class RangeAnswerJob<Builder extends Borrower & { readonly heldBytes: number }> implements AnswerJob<
  RangeAnswer<Builder>
> {
  readonly builder: Builder;
  readonly #chunk: ChunkTaker | undefined;
  readonly #range: RangeJob;

  /** `read`: begins the range, which shows its KeyValues to the taker. `chunkBytes`: see ChunkTaker. */
  constructor(builder: Builder, read: (taker: KeyValueTaker) => RangeJob, chunkBytes?: number) {
    this.builder = builder;
    if (chunkBytes !== undefined) this.#chunk = new ChunkTaker(this.builder, chunkBytes);
    this.#range = read(this.#chunk ?? this.builder);
  }

  get heldBytes(): number {
    return this.builder.heldBytes + this.sortBytes;
  }

  /** The part of heldBytes that is not of the message: see RangeJob. */
  get sortBytes(): number {
    return this.#range.heldBytes;
  }

  step(units: number): boolean {
    return this.#range.step(units);
  }

  result(): RangeAnswer<Builder> {
    const { revision, count, more } = this.#range.result();
    return { builder: this.builder, revision, count, more, cut: this.#chunk?.cut };
  }

  close(): void {
    this.#range.close();
  }
}

/** Reads a range that was handed over: see handedRangeJob. */
export function handedAnswerJob(range: HandedRange, base: Reader, pool: BlockPool): RangeAnswerJob<RangeBlocksBuilder> {
  return new RangeAnswerJob(
    new RangeBlocksBuilder(pool),
    (taker) => handedRangeJob(range, base, taker),
    range.chunkBytes,
  );
}
