import { concatBytes } from '../base/bytes.ts';
import { SegmentWriter } from '../base/segment-writer.ts';
import type { ResponseHeaderInit } from '../gen/rpc.ts';

/** The response to a large write. Everything except the header is already encoded, as a list of segments. */
export interface SegmentedResponse {
  readonly header: ResponseHeaderInit;
  readonly segments: readonly Uint8Array[];
}

/** Returns the message as segments. `encode` is the encoder of its type. The header must be complete. */
export function responseSegments<T extends { header?: ResponseHeaderInit | undefined }>(
  response: T | SegmentedResponse,
  encode: (response: T | { header: ResponseHeaderInit }) => Uint8Array,
): readonly Uint8Array[] {
  return 'segments' in response ? [encode({ header: response.header }), ...response.segments] : [encode(response)];
}

/** As responseSegments, but in one buffer. For responses that are known to be small. */
export function responseBytes<T extends { header?: ResponseHeaderInit | undefined }>(
  response: T | SegmentedResponse,
  encode: (response: T | { header: ResponseHeaderInit }) => Uint8Array,
): Uint8Array {
  return concatBytes(...responseSegments(response, encode));
}

/** Tag of TxnResponse.responses. */
const RESPONSES_TAG = 0x1a;

/** Appends the response of one txn operation. `tag` is the ResponseOp tag of the operation's kind. */
export function writeOpResponse(writer: SegmentWriter, tag: number, segments: readonly Uint8Array[]): void {
  const op = new SegmentWriter();
  op.message(tag, segments);
  writer.message(RESPONSES_TAG, op.finish());
}
