/**
 * The backup's log format: batches of entries, each with the time at which its last entry was known to be committed. A
 * log object is a sequence of batches, so objects are merged by concatenating their contents.
 *
 * Batch: time in ms (8 bytes), first index (8), entry count (4), size of the entries (4), entries.
 * Entry: type (1), term (8), data size (4), data. Numbers are big-endian.
 */
import { assert } from '#core/base/assert.ts';
import { getUint32BE, getUint64BE, putUint32BE, putUint64BE } from '#core/base/bytes.ts';
import type { Entry } from '#core/gen/raftpb.ts';

const BATCH_HEAD_BYTES = 24;
const ENTRY_HEAD_BYTES = 13;
/** A batch is closed once it reaches this size. Its last entry may exceed it. */
const BATCH_BYTES = 512 * 1024;
const FIRST_BYTES = 4096;
/** The highest Raft entry type. */
const TYPE_MAX = 2;

/** The entries that a batch is made of, and when they were known to be committed. */
export interface Batch {
  readonly timeMs: number;
  readonly entries: readonly Entry[];
}

/** The input is damaged or is not a backup log. */
export class BatchError extends Error {
  override readonly name = 'BatchError';
}

/** Encodes consecutive entries into batches. */
export class BatchWriter {
  readonly #closed: Uint8Array[] = [];
  #closedBytes = 0;
  #batch = new Uint8Array(FIRST_BYTES);
  /** Bytes used in the open batch, including its header. 0 if it has no entry. */
  #used = 0;
  #count = 0;
  #first = 0;
  #last = 0;

  /** The index of the last entry, or 0 if there is none. */
  get lastIndex(): number {
    return this.#last;
  }

  get bytes(): number {
    return this.#closedBytes + this.#used;
  }

  add({ index, term, type, data }: Entry): void {
    assert(this.#last === 0 || index === this.#last + 1, 'a gap in a backup', { last: this.#last, index });
    if (this.#used === 0) {
      this.#used = BATCH_HEAD_BYTES;
      this.#first = index;
    }
    const end = this.#used + ENTRY_HEAD_BYTES + data.length;
    if (end > this.#batch.length) this.#grow(end);
    const batch = this.#batch;
    const at = this.#used;
    batch[at] = type;
    putUint64BE(batch, at + 1, term);
    putUint32BE(batch, at + 9, data.length);
    batch.set(data, at + ENTRY_HEAD_BYTES);
    this.#used = end;
    this.#count++;
    this.#last = index;
    if (end >= BATCH_BYTES) this.#close();
  }

  /** Returns all batches, stamped with `timeMs`. No entry may be added afterwards. */
  finish(timeMs: number): Uint8Array[] {
    if (this.#used > 0) this.#close();
    for (const batch of this.#closed) putUint64BE(batch, 0, timeMs);
    return this.#closed;
  }

  #close(): void {
    const batch = this.#batch.subarray(0, this.#used);
    putUint64BE(batch, 8, this.#first);
    putUint32BE(batch, 16, this.#count);
    putUint32BE(batch, 20, this.#used - BATCH_HEAD_BYTES);
    this.#closed.push(batch);
    this.#closedBytes += this.#used;
    // The next batch is likely to fill up too, so keep the buffer size.
    this.#batch = new Uint8Array(this.#batch.length);
    this.#used = 0;
    this.#count = 0;
  }

  #grow(bytes: number): void {
    const larger = new Uint8Array(Math.max(bytes, Math.min(2 * this.#batch.length, BATCH_BYTES + 64 * 1024)));
    larger.set(this.#batch.subarray(0, this.#used));
    this.#batch = larger;
  }
}

/** Decodes batches from chunks of any size. On any input it terminates, and throws nothing but BatchError. */
export class BatchReader {
  #rest: Uint8Array[] = [];
  #restBytes = 0;
  /** Size of the current batch, including its header. 0 until the header has arrived. */
  #neededBytes = 0;

  /** Returns the batches that this chunk completes. Allocates for received bytes only, never from a length field. */
  push(chunk: Uint8Array): Batch[] {
    this.#rest.push(chunk);
    this.#restBytes += chunk.length;
    const batches: Batch[] = [];
    while (this.#restBytes >= Math.max(this.#neededBytes, BATCH_HEAD_BYTES)) {
      const bytes = this.#joined();
      this.#neededBytes = BATCH_HEAD_BYTES + getUint32BE(bytes, 20);
      if (bytes.length < this.#neededBytes) break;
      batches.push(parseBatch(bytes.subarray(0, this.#neededBytes)));
      this.#rest = [bytes.subarray(this.#neededBytes)];
      this.#restBytes = bytes.length - this.#neededBytes;
      this.#neededBytes = 0;
    }
    return batches;
  }

  /** Call after the last chunk. Throws if a batch is incomplete. */
  end(): void {
    if (this.#restBytes > 0) throw new BatchError('the last batch is cut short');
  }

  #joined(): Uint8Array {
    const [only] = this.#rest;
    if (only !== undefined && this.#rest.length === 1) return only;
    const bytes = new Uint8Array(this.#restBytes);
    let at = 0;
    for (const chunk of this.#rest) {
      bytes.set(chunk, at);
      at += chunk.length;
    }
    this.#rest = [bytes];
    return bytes;
  }
}

function parseBatch(bytes: Uint8Array): Batch {
  const timeMs = safe(getUint64BE(bytes, 0));
  const first = safe(getUint64BE(bytes, 8));
  const count = getUint32BE(bytes, 16);
  const entries: Entry[] = [];
  let at = BATCH_HEAD_BYTES;
  while (at < bytes.length) {
    const start = at + ENTRY_HEAD_BYTES;
    if (start > bytes.length) throw new BatchError('an entry is cut short');
    const type = bytes[at] as number;
    const end = start + getUint32BE(bytes, at + 9);
    if (type > TYPE_MAX || end > bytes.length) throw new BatchError('invalid entry');
    const term = safe(getUint64BE(bytes, at + 1));
    entries.push({ type, term, index: safe(first + entries.length), data: bytes.subarray(start, end) });
    at = end;
  }
  if (entries.length !== count || count === 0) throw new BatchError(`${entries.length} entries instead of ${count}`);
  return { timeMs, entries };
}

function safe(value: number): number {
  if (!Number.isSafeInteger(value)) throw new BatchError('a number that cannot be');
  return value;
}
