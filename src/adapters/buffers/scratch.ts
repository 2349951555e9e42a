/**
 * Scratch memory has one owner, which reuses it. A reference that outlives one use would usually still read the right
 * bytes, so tests set QUORATE_POISON_BUFFERS, which overwrites them at once.
 *
 * Entries and KeyValues are never scratch memory: they are shared, and only the garbage collector frees them.
 */
export const IS_POISONING = Boolean(process.env['QUORATE_POISON_BUFFERS']);
const POISON = 0xdb;

/** Call when a use of the bytes has ended. */
export function poison(bytes: Uint8Array, start = 0, end = bytes.length): void {
  if (IS_POISONING) bytes.fill(POISON, start, end);
}

/** A buffer with arbitrary contents, for a caller that overwrites all that it uses. */
export function uninitialized(length: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
  poison(bytes);
  return bytes;
}

/** As target.set(source.subarray(start, end), at), without allocating the view. */
export function copyInto(target: Uint8Array, at: number, source: Uint8Array, start: number, end: number): void {
  (Buffer.prototype as Buffer).copy.call(source, target, at, start, end);
}
