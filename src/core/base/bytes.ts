/** Byte strings. Keys and values are Uint8Array everywhere; order is memcmp order, shorter first on a tie. */

export const EMPTY: Uint8Array = new Uint8Array(0);

/** Negative, zero or positive as `a` sorts before, with or after `b` in byte order. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const n = a.length < b.length ? a.length : b.length;
  for (let i = 0; i < n; i++) {
    const d = (a[i] as number) - (b[i] as number);
    if (d !== 0) return d;
  }
  return a.length - b.length;
}

/**
 * As compareBytes, where the first operand is the `length` bytes of `bytes` from `start`. Both must be known to
 * be equal before the offset `from`.
 */
export function compareBytesAt(bytes: Uint8Array, start: number, length: number, b: Uint8Array, from = 0): number {
  const n = length < b.length ? length : b.length;
  for (let i = from; i < n; i++) {
    const d = (bytes[start + i] as number) - (b[i] as number);
    if (d !== 0) return d;
  }
  return length - b.length;
}

/** The length of the common prefix, which must be known to be at least `from`. */
export function commonPrefixBytes(a: Uint8Array, b: Uint8Array, from = 0): number {
  const n = a.length < b.length ? a.length : b.length;
  let at = from;
  while (at < n && a[at] === b[at]) at++;
  return at;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

export function startsWithBytes(bytes: Uint8Array, prefix: Uint8Array): boolean {
  if (bytes.length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[i] !== prefix[i]) return false;
  return true;
}

export function concatBytes(...parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const out = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    out.set(part, at);
    at += part.length;
  }
  return out;
}

/** A copy that shares no memory with `bytes`: what outlives the buffer it was cut from must be copied. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

/** The smallest byte string greater than every one that starts with `prefix`; undefined when there is none (all 0xff). */
export function prefixEnd(prefix: Uint8Array): Uint8Array | undefined {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] as number;
    if (byte < 0xff) {
      const out = copyBytes(prefix.subarray(0, i + 1));
      out[i] = byte + 1;
      return out;
    }
  }
  return undefined;
}

/** The smallest byte string greater than `bytes`: itself with 0x00 appended. */
export function successor(bytes: Uint8Array): Uint8Array {
  const out = new Uint8Array(bytes.length + 1);
  out.set(bytes);
  return out;
}

/** One char per byte (latin-1): an exact, hashable stand-in for a byte string as a Map key. */
export function toBinaryString(bytes: Uint8Array): string {
  let out = '';
  for (let at = 0; at < bytes.length; at += 4096) {
    const part = bytes.length <= 4096 ? bytes : bytes.subarray(at, at + 4096);
    out += String.fromCharCode.apply(null, part as unknown as number[]);
  }
  return out;
}

export function fromBinaryString(text: string): Uint8Array {
  const out = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) out[i] = text.charCodeAt(i);
  return out;
}

/** Writes `value` (an integer from 0 up to 2^53-1) as 8 bytes, big endian. */
export function putUint64BE(out: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000);
  const low = value >>> 0;
  out[at] = high >>> 24;
  out[at + 1] = high >>> 16;
  out[at + 2] = high >>> 8;
  out[at + 3] = high;
  out[at + 4] = low >>> 24;
  out[at + 5] = low >>> 16;
  out[at + 6] = low >>> 8;
  out[at + 7] = low;
}

/** Reads what putUint64BE wrote. */
export function getUint64BE(bytes: Uint8Array, at: number): number {
  return getUint32BE(bytes, at) * 0x1_0000_0000 + getUint32BE(bytes, at + 4);
}

export function putUint32BE(out: Uint8Array, at: number, value: number): void {
  out[at] = value >>> 24;
  out[at + 1] = value >>> 16;
  out[at + 2] = value >>> 8;
  out[at + 3] = value;
}

export function getUint32BE(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  );
}

export function putUint32LE(out: Uint8Array, at: number, value: number): void {
  out[at] = value;
  out[at + 1] = value >>> 8;
  out[at + 2] = value >>> 16;
  out[at + 3] = value >>> 24;
}

export function putUint16LE(out: Uint8Array, at: number, value: number): void {
  out[at] = value;
  out[at + 1] = value >>> 8;
}

/** Writes an integer from 0 up to 2^53-1. */
export function putUint64LE(out: Uint8Array, at: number, value: number): void {
  putUint32LE(out, at, value >>> 0);
  putUint32LE(out, at + 4, Math.floor(value / 0x1_0000_0000));
}

export function getUint16LE(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

export function getUint32LE(bytes: Uint8Array, at: number): number {
  return (getUint16LE(bytes, at) | (getUint16LE(bytes, at + 2) << 16)) >>> 0;
}

/** Not exact from 2^53 on. */
export function getUint64LE(bytes: Uint8Array, at: number): number {
  return getUint32LE(bytes, at + 4) * 0x1_0000_0000 + getUint32LE(bytes, at);
}
