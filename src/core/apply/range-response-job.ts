/** Reads a range into its response message, in slices. */
import type { BlockPool } from '../base/block-pool.ts';
import type { ValueVisitor, Reader } from '../mvcc/backend.ts';
import { rangeTaskJob, type RangeTask } from '../mvcc/range-task.ts';
import { type ChunkCut, ChunkTaker } from '../mvcc/range-chunk.ts';
import type { KeyValueTaker } from '../mvcc/range.ts';
import type { RangeJob } from '../mvcc/range-job.ts';
import type { Job } from '../ports/job.ts';
import { RangeBlocksBuilder } from './range-response-builder.ts';

/** A step ends after about this much of the response, so that the caller can bound its memory. */
const STEP_BYTES = 1024 ** 2;

/** A job that reports how much memory its response uses so far. */
export interface ResponseJob<T> extends Job<T> {
  readonly heldBytes: number;
}

export interface RangeResult<Builder> {
  /** Holds the KeyValues. */
  readonly builder: Builder;
  readonly revision: number;
  readonly count: number;
  readonly more: boolean;
  /** Set if this is a chunk of a streamed range, and more chunks follow. */
  readonly cut: ChunkCut | undefined;
}

export class RangeResponseJob<Builder extends ValueVisitor & { readonly heldBytes: number }> implements ResponseJob<
  RangeResult<Builder>
> {
  readonly builder: Builder;
  readonly #chunk: ChunkTaker | undefined;
  readonly #range: RangeJob;

  /** `read` starts the range, which passes its KeyValues to `taker`. For `chunkBytes` see ChunkTaker. */
  constructor(builder: Builder, read: (taker: KeyValueTaker) => RangeJob, chunkBytes?: number) {
    this.builder = builder;
    if (chunkBytes !== undefined) this.#chunk = new ChunkTaker(this.builder, chunkBytes);
    this.#range = read(this.#chunk ?? this.builder);
  }

  get heldBytes(): number {
    return this.builder.heldBytes + this.sortBytes;
  }

  /** The part of heldBytes that is used for sorting: see RangeJob.heldBytes. */
  get sortBytes(): number {
    return this.#range.heldBytes;
  }

  step(units: number): boolean {
    const bytesMax = this.builder.heldBytes + STEP_BYTES;
    return this.#range.step(units, () => this.builder.heldBytes > bytesMax);
  }

  result(): RangeResult<Builder> {
    const { revision, count, more } = this.#range.result();
    return { builder: this.builder, revision, count, more, cut: this.#chunk?.cut };
  }

  close(): void {
    this.#range.close();
  }
}

/** Reads an offloaded range: see rangeTaskJob. */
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
