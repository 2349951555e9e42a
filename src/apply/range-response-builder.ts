/** Puts a RangeResponse together while its range is read: KeyValues go from where they are stored into the message. */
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

  /** The whole message in pieces, end to end. */
  answer(header: ResponseHeaderInit, count: number, more: boolean): Uint8Array[] {
    return rangeResult(header, this.finish(), count, more);
  }
}

/** Writes field `kvs` alone, for an answer that is expected to be long. */
export class RangeBlocksBuilder extends BlockWriter implements ValueVisitor {
  take(bytes: Uint8Array, start: number, end: number): void {
    this.field(KVS_TAG, bytes, start, end);
  }
}

/** `kvs`: the field, in pieces end to end; so is the message. */
export function rangeResult(
  header: ResponseHeaderInit,
  kvs: readonly Uint8Array[],
  count: number,
  more: boolean,
): Uint8Array[] {
  return [encodeRangeResponse({ header }), ...kvs, encodeRangeResponse({ count, more })];
}
