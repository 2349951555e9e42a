/**
 * Finds a `range_end` that is present on the wire but empty. It means a single key, like an absent one. etcd before
 * 3.7.5 decodes it from a log entry as "all keys from this one", so it must not reach the log.
 *
 * The requests must have been decoded before, which proves that they are well-formed and limits their nesting.
 */
import { WireReader } from '../base/wire.ts';

/** For each tag that leads to a `range_end`: the nested message's fields, or RANGE_END for the field itself. */
type Fields = ReadonlyMap<number, Fields | typeof RANGE_END>;

const RANGE_END = 'range_end';

/** The tag of a length-delimited field. */
const tag = (field: number): number => (field << 3) | 2;

/** RangeRequest and DeleteRangeRequest. */
const KEY_RANGE: Fields = new Map([[tag(2), RANGE_END]]);
const COMPARE: Fields = new Map([[tag(64), RANGE_END]]);
const TXN = new Map<number, Fields>();
const REQUEST_OP: Fields = new Map([
  [tag(1), KEY_RANGE],
  [tag(3), KEY_RANGE],
  [tag(4), TXN],
]);
TXN.set(tag(1), COMPARE).set(tag(2), REQUEST_OP).set(tag(3), REQUEST_OP);

export function deletionHasEmptyRangeEnd(deleteRange: Uint8Array): boolean {
  return hasEmptyRangeEnd(new WireReader(deleteRange), KEY_RANGE);
}

export function txnHasEmptyRangeEnd(txn: Uint8Array): boolean {
  return hasEmptyRangeEnd(new WireReader(txn), TXN);
}

function hasEmptyRangeEnd(reader: WireReader, fields: Fields): boolean {
  while (reader.more()) {
    const found = reader.tag();
    const nested = fields.get(found);
    if (nested === undefined) {
      reader.skip(found);
    } else if (nested === RANGE_END) {
      if (reader.bytes().length === 0) return true;
    } else {
      const mark = reader.enter();
      if (hasEmptyRangeEnd(reader, nested)) return true;
      reader.leave(mark);
    }
  }
  return false;
}
