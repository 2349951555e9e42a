/** The main thread's end of a range or a snapshot that a reader thread sends in chunks, one for each credit. */
import { assert } from '#core/base/assert.ts';
import { FramedBlock } from '#core/base/framed-block.ts';
import { reuseAfterwards } from '#core/base/shared-memory.ts';
import { asError } from '#core/base/thrown.ts';
import type { WorkerRead } from '#server/api/read-admission.ts';
import type { WorkerResponse } from '#server/state/readers.ts';
import type { ReadChunk, ReadResults } from './reader-messages.ts';

export interface ReadOptions {
  readonly signal?: AbortSignal | undefined;
  /** Receives every chunk but the last, which is the result. */
  readonly onChunk?: (chunk: ReadChunk) => void;
}

export interface ReadCall<Result> {
  readonly result: Promise<Result>;
  addCredit(): void;
}

export class ChunkedRead<Chunk extends ReadChunk> {
  /** Chunks that next() has not yet returned. The thread's credit bounds them. */
  readonly queued: Chunk[] = [];
  readonly #abort = new AbortController();
  readonly #call: ReadCall<Chunk>;
  #state: 'reading' | 'complete' | 'closed' | Error = 'reading';
  #wake: (() => void) | undefined;

  constructor(start: (options: ReadOptions) => ReadCall<Chunk>) {
    this.#call = start({ signal: this.#abort.signal, onChunk: (chunk) => this.#receive('reading', chunk as Chunk) });
    this.#call.result.then(
      (last) => this.#receive('complete', last),
      (error: unknown) => this.#receive(asError(error)),
    );
  }

  /** Resolves to undefined after the last chunk and after close(). Rejects if the thread fails. */
  async next(): Promise<Chunk | undefined> {
    if (this.queued.length === 0 && this.#state === 'reading') {
      assert(this.#wake === undefined, 'concurrent calls of next()');
      await new Promise<void>((resolve) => (this.#wake = resolve));
      this.#wake = undefined;
    }
    if (this.queued.length === 0 && this.#state instanceof Error) throw this.#state;
    if (this.#state === 'reading') this.#call.addCredit();
    return this.queued.shift();
  }

  close(): void {
    if (this.#state === 'reading') this.#abort.abort();
    this.#state = 'closed';
    this.queued.length = 0;
    this.#wake?.();
  }

  #receive(state: 'reading' | 'complete' | Error, chunk?: Chunk): void {
    if (this.#state === 'closed') return;
    this.#state = state;
    if (chunk !== undefined) this.queued.push(chunk);
    this.#wake?.();
  }
}

type RangeChunk = ReadResults['range'];

/** Collects the chunks of a range response. */
export class RangeRead implements WorkerRead<WorkerResponse> {
  readonly #chunks: ChunkedRead<RangeChunk>;
  readonly #reuse: (buffer: ArrayBuffer) => void;
  readonly #segments: Uint8Array[] = [];
  #collectedBytes = 0;
  #latest: RangeChunk | undefined;

  /** `reuse` receives the buffer of each block once it is sent. */
  constructor(chunks: ChunkedRead<RangeChunk>, reuse: (buffer: ArrayBuffer) => void) {
    this.#chunks = chunks;
    this.#reuse = reuse;
  }

  get heldBytes(): number {
    const { queued } = this.#chunks;
    const sortBytes = (queued.at(-1) ?? this.#latest)?.sortBytes ?? 0;
    return queued.reduce((sum, chunk) => sum + bytesOf(chunk), this.#collectedBytes + sortBytes);
  }

  async next(): Promise<boolean> {
    const chunk = await this.#chunks.next();
    if (chunk === undefined) throw new Error('the read is closed');
    for (const block of chunk.segments) {
      reuseAfterwards(block, this.#reuse);
      this.#segments.push(...new FramedBlock(block).segments);
    }
    this.#collectedBytes += bytesOf(chunk);
    this.#latest = chunk;
    return chunk.end !== undefined;
  }

  result(): WorkerResponse {
    assert(this.#latest?.end !== undefined, 'result of an unfinished read');
    return { segments: this.#segments, ...this.#latest.end };
  }

  close(): void {
    this.#chunks.close();
  }
}

function bytesOf({ segments }: ReadChunk): number {
  return segments.reduce((sum, { buffer }) => sum + buffer.byteLength, 0);
}
