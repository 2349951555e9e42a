/** Builds a RangeResponse while its range is read: KeyValues are copied from storage directly into the message. */
import { BlockWriter } from '../base/block-writer.ts';
import { SegmentWriter } from '../base/segment-writer.ts';
import { encodeRangeResponse, type ResponseHeaderInit } from '../gen/rpc.ts';
import type { ValueVisitor } from '../mvcc/backend.ts';

/** The tag of RangeResponse.kvs. */
export const KVS_TAG = 0x12;

export class RangeResponseBuilder extends SegmentWriter implements ValueVisitor {
  /** Copies one encoded KeyValue into the message. */
  take(bytes: Uint8Array, start: number, end: number): void {
    this.field(KVS_TAG, bytes, start, end);
  }

  /** The complete message, as segments. */
  response(header: ResponseHeaderInit, count: number, more: boolean): Uint8Array[] {
    return rangeResult(header, this.finish(), count, more);
  }
}

/** Writes only the field `kvs`, into pooled blocks, for a response that is expected to be large. */
export class RangeBlocksBuilder extends BlockWriter implements ValueVisitor {
  take(bytes: Uint8Array, start: number, end: number): void {
    this.field(KVS_TAG, bytes, start, end);
  }
}

/** Returns a RangeResponse as segments. `kvs` holds the segments of the encoded field of that name. */
export function rangeResult(
  header: ResponseHeaderInit,
  kvs: readonly Uint8Array[],
  count: number,
  more: boolean,
): Uint8Array[] {
  return [encodeRangeResponse({ header }), ...kvs, encodeRangeResponse({ count, more })];
}
