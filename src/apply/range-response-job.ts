/** A range read into the message that answers it, in slices. */
import type { BlockPool } from '../base/block-pool.ts';
import type { ValueVisitor, Reader } from '../mvcc/backend.ts';
import { rangeTaskJob, type RangeTask } from '../mvcc/range-task.ts';
import { type ChunkCut, ChunkTaker } from '../mvcc/range-chunk.ts';
import type { KeyValueTaker, RangeJob } from '../mvcc/range.ts';
import type { Job } from '../ports/job.ts';
import { RangeBlocksBuilder } from './range-response-builder.ts';

/** Reads into memory that it counts. */
export interface ResponseJob<T> extends Job<T> {
  readonly heldBytes: number;
}

export interface RangeResult<Builder> {
  /** Holds the KeyValues. */
  readonly builder: Builder;
  readonly revision: number;
  readonly count: number;
  readonly more: boolean;
  /** Of a chunk that others follow. */
  readonly cut: ChunkCut | undefined;
}

export class RangeResponseJob<Builder extends ValueVisitor & { readonly heldBytes: number }> implements ResponseJob<
  RangeResult<Builder>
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

  result(): RangeResult<Builder> {
    const { revision, count, more } = this.#range.result();
    return { builder: this.builder, revision, count, more, cut: this.#chunk?.cut };
  }

  close(): void {
    this.#range.close();
  }
}

/** Reads a range that was handed over: see rangeTaskJob. */
export function rangeTaskResponseJob(
  range: RangeTask,
  base: Reader,
  pool: BlockPool,
): RangeResponseJob<RangeBlocksBuilder> {
  return new RangeResponseJob(
    new RangeBlocksBuilder(pool),
    (taker) => rangeTaskJob(range, base, taker),
    range.chunkBytes,
  );
}
