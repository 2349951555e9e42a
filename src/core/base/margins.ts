/** A large request is received between two margins, so that it becomes its log entry without a copy. */

/** For the request's tag and length. */
const FRONT_BYTES = 8;
/** For the entry's header, with a user name of ordinary length. */
const BACK_BYTES = 120;
export const MARGINS_BYTES = FRONT_BYTES + BACK_BYTES;
/** Smaller entries are cut from a slab. */
export const MARGINED_BYTES_MIN = 4096;

/** The views whose margins are unused. */
const margined = new WeakSet<Uint8Array>();

/** Takes ownership of `memory`, and returns all of it but the margins. */
export function withinMargins<T extends Uint8Array>(memory: T): T {
  const inner = memory.subarray(FRONT_BYTES, memory.length - BACK_BYTES) as T;
  margined.add(inner);
  return inner;
}

/** Concatenates the three. The margins of `inner` are used only once, because the result must never change. */
export function surround(before: Uint8Array, inner: Uint8Array, after: Uint8Array): Uint8Array {
  const length = before.length + inner.length + after.length;
  const isInPlace = before.length <= FRONT_BYTES && after.length <= BACK_BYTES && margined.delete(inner);
  const out = isInPlace
    ? new Uint8Array(inner.buffer, inner.byteOffset - before.length, length)
    : new Uint8Array(length);
  out.set(before);
  if (!isInPlace) out.set(inner, before.length);
  out.set(after, length - after.length);
  return out;
}
