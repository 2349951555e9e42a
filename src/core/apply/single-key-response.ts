/**
 * Encodes the response to a single-key read while the key is read. Most reads are of one key, and encoding dominates
 * their cost.
 */
import { Slab } from '../base/slab.ts';
import { WireWriter } from '../base/wire.ts';
import { writeRangeResponse, type ResponseHeaderInit } from '../gen/rpc.ts';
import type { ValueVisitor } from '../mvcc/backend.ts';
import type { RangeResult } from '../mvcc/range.ts';
import { KVS_TAG } from './range-response-builder.ts';

/** Responses with most Kubernetes objects are shorter than this. */
const SHORT_BYTES_MAX = 4096;

export class SingleKeyResponse implements ValueVisitor {
  /** Starts with the encoded #header, which most responses share with the previous one. */
  readonly #writer = new WireWriter();
  #header: ResponseHeaderInit | undefined;
  #headerBytes = 0;
  /** Short responses are sent at once or copied into the send queue, so none retains a slab for long. */
  readonly #short = new Slab(16 * SHORT_BYTES_MAX, SHORT_BYTES_MAX);

  /**
   * Call before the read, which may visit a KeyValue, and before finish(). All responses come from one member, so their
   * headers differ only in revision, term and leader.
   */
  begin(header: ResponseHeaderInit): void {
    const last = this.#header;
    if (
      last !== undefined &&
      last.revision === header.revision &&
      last.raftTerm === header.raftTerm &&
      last.leaderId === header.leaderId
    ) {
      this.#writer.cut(this.#headerBytes);
      return;
    }
    this.#writer.reset();
    writeRangeResponse({ header }, this.#writer);
    this.#header = header;
    this.#headerBytes = this.#writer.length;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#writer.bytes(KVS_TAG, bytes.subarray(start, end));
  }

  /** `kvs` holds the KeyValues that were not passed to take(). */
  finish({ kvs, count, more }: RangeResult): Uint8Array {
    const writer = this.#writer;
    writeRangeResponse({ kvs, count, more }, writer);
    if (writer.length <= SHORT_BYTES_MAX) return this.#short.copyOf(writer.view());
    this.#header = undefined;
    return writer.finish();
  }
}
