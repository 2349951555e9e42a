import { concatBytes } from '../base/bytes.ts';
import { SegmentWriter } from '../base/segment-writer.ts';
import type { ResponseHeaderInit } from '../gen/rpc.ts';

/** The answer of a large write: all but its header is encoded already, in pieces end to end. */
export interface SegmentedResponse {
  readonly header: ResponseHeaderInit;
  readonly pieces: readonly Uint8Array[];
}

/** The message in pieces; `encode` is that of its type. The header must be complete. */
export function responseSegments<T extends { header?: ResponseHeaderInit | undefined }>(
  answer: T | SegmentedResponse,
  encode: (answer: T | { header: ResponseHeaderInit }) => Uint8Array,
): readonly Uint8Array[] {
  return 'pieces' in answer ? [encode({ header: answer.header }), ...answer.pieces] : [encode(answer)];
}

/** As responseSegments, in one: for answers that are known to be small. */
export function responseBytes<T extends { header?: ResponseHeaderInit | undefined }>(
  answer: T | SegmentedResponse,
  encode: (answer: T | { header: ResponseHeaderInit }) => Uint8Array,
): Uint8Array {
  return concatBytes(...responseSegments(answer, encode));
}

/** Tag of TxnResponse.responses. */
const RESPONSES_TAG = 0x1a;

/** One answer of a txn: `tag` is that of the operation's kind in ResponseOp. */
export function writeOpResponse(writer: SegmentWriter, tag: number, pieces: readonly Uint8Array[]): void {
  const op = new SegmentWriter();
  op.message(tag, pieces);
  writer.message(RESPONSES_TAG, op.finish());
}
