/** Puts the answer to a read of one key together where the key is read: most reads are of one, and nothing else of them takes as long. */
import { Slab } from '../base/slab.ts';
import { WireWriter } from '../base/wire.ts';
import { writeRangeResponse, type ResponseHeaderInit } from '../gen/rpc.ts';
import type { ValueVisitor } from '../mvcc/backend.ts';
import type { RangeResult } from '../mvcc/range.ts';
import { KVS_TAG } from './range-response-builder.ts';

/** Answers with most objects of Kubernetes are shorter. */
const SHORT_BYTES_MAX = 4096;

export class SingleKeyResponse implements ValueVisitor {
  /** Begins with #header, encoded, which most answers have in common with the one before. */
  readonly #writer = new WireWriter();
  #header: ResponseHeaderInit | undefined;
  #headerBytes = 0;
  /** Short answers leave at once or are copied behind what has to leave before, so none keeps a slab for long. */
  readonly #short = new Slab(16 * SHORT_BYTES_MAX, SHORT_BYTES_MAX);

  /** Before the read, which may lend a KeyValue, and finish(). All answers are of one member: only revision and term of their headers differ. */
  begin(header: ResponseHeaderInit): void {
    const last = this.#header;
    if (last !== undefined && last.revision === header.revision && last.raftTerm === header.raftTerm) {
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

  /** `kvs` has what was not lent. */
  finish({ kvs, count, more }: RangeResult): Uint8Array {
    const writer = this.#writer;
    writeRangeResponse({ kvs, count, more }, writer);
    if (writer.length <= SHORT_BYTES_MAX) return this.#short.copyOf(writer.view());
    this.#header = undefined;
    return writer.finish();
  }
}
