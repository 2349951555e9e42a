/** Encodes the headers of a plain HTTP response as HPACK literals without indexing (RFC 7541, 6.2.2). */

/** Index of `:status` in the static table. */
const STATUS_NAME = 8;
const LENGTH_PREFIX_BYTES_MAX = 5;

export function httpFields(status: number, headers: Readonly<Record<string, string>>): Buffer {
  const strings = [String(status), ...Object.entries(headers).flat()];
  const bytesMax = strings.reduce((sum, text) => sum + 1 + LENGTH_PREFIX_BYTES_MAX + text.length, 0);
  const out = Buffer.allocUnsafe(bytesMax);
  out[0] = STATUS_NAME;
  let at = 1;
  for (const [i, text] of strings.entries()) {
    if (i % 2 === 1) out[at++] = 0;
    at = putString(out, at, text);
  }
  return out.subarray(0, at);
}

/** Writes a length-prefixed string without Huffman coding, one byte per char. */
function putString(out: Buffer, at: number, text: string): number {
  const { length } = text;
  let to = at;
  if (length < 0x7f) {
    out[to++] = length;
  } else {
    out[to++] = 0x7f;
    let rest = length - 0x7f;
    for (; rest >= 0x80; rest >>>= 7) out[to++] = (rest & 0x7f) | 0x80;
    out[to++] = rest;
  }
  return to + out.write(text, to, 'latin1');
}
