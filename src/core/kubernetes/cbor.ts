/**
 * Decodes the CBOR (RFC 8949) that kube-apiserver writes into the values that JSON.parse would return.
 * The API server writes text as byte strings, and never uses indefinite lengths.
 */
import { WIRE_DEPTH_MAX, WireError } from '../base/wire.ts';
import { textOf } from './key.ts';

const [UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG] = [0, 1, 2, 3, 4, 5, 6];
const FALSE = 0xf4;
const TRUE = 0xf5;

/** Floats decode to null, because no field that quorate reads is one. Throws WireError on malformed input. */
export function decodeCbor(bytes: Uint8Array): unknown {
  let pos = 0;

  function take(length: number): Uint8Array {
    if (length > bytes.length - pos) throw new WireError(`truncated CBOR at byte ${pos}`);
    pos += length;
    return bytes.subarray(pos - length, pos);
  }

  function argument(info: number): number {
    if (info < 24) return info;
    if (info > 27) throw new WireError(`unsupported CBOR length before byte ${pos}`);
    return take(1 << (info - 24)).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  function item(depth: number): unknown {
    if (depth > WIRE_DEPTH_MAX) throw new WireError(`CBOR nests deeper than ${WIRE_DEPTH_MAX}`);
    const head = take(1)[0] as number;
    const count = argument(head & 0x1f);
    switch (head >> 5) {
      case UNSIGNED:
        return count;
      case NEGATIVE:
        return -1 - count;
      case BYTES:
      case TEXT:
        return textOf(take(count));
      case ARRAY: {
        const items: unknown[] = [];
        while (items.length < count) items.push(item(depth + 1));
        return items;
      }
      case MAP: {
        const entries: [string, unknown][] = [];
        while (entries.length < count) {
          const name = item(depth + 1);
          entries.push([typeof name === 'string' ? name : '', item(depth + 1)]);
        }
        return Object.fromEntries(entries);
      }
      case TAG:
        return item(depth + 1);
      default:
        return head === TRUE || head === FALSE ? head === TRUE : null;
    }
  }

  return item(0);
}
