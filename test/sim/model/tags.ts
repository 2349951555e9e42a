/**
 * Clients tag each request with an unknown protobuf field at the end of the message. The server logs requests
 * unchanged, so the tag identifies the request of each entry.
 */

const TAG_FIELD = 900;
/** The protobuf key of a fixed32 field. */
const KEY = [(((TAG_FIELD << 3) | 5) & 0x7f) | 0x80, ((TAG_FIELD << 3) | 5) >>> 7] as const;
const TAG_BYTES = KEY.length + 4;

export function withTag(request: Uint8Array, tag: number): Uint8Array {
  const out = new Uint8Array(request.length + TAG_BYTES);
  out.set(request);
  out.set(KEY, request.length);
  new DataView(out.buffer).setUint32(request.length + KEY.length, tag, true);
  return out;
}

/** Returns undefined for an untagged request. */
export function tagOf(request: Uint8Array): number | undefined {
  const at = request.length - TAG_BYTES;
  if (at < 0 || request[at] !== KEY[0] || request[at + 1] !== KEY[1]) return undefined;
  return new DataView(request.buffer, request.byteOffset + at + KEY.length, 4).getUint32(0, true);
}
