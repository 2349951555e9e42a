/**
 * Memory that is given back as soon as the last of those who were given it lets go of it: left to a garbage collection, the answers of a second
 * would be more than all else. Who never lets go leaves it to the collection.
 */
const users = new WeakMap<ArrayBufferLike, number>();
const reusers = new WeakMap<ArrayBufferLike, (buffer: ArrayBuffer) => void>();

/** The memory is not freed but goes to `reuse`. All views of it are empty by then. */
export function reuseAfterwards({ buffer }: Uint8Array, reuse: (buffer: ArrayBuffer) => void): void {
  reusers.set(buffer, reuse);
}

/** So many will let go of the piece, each of them once for its whole buffer. */
export function shareAmong({ buffer }: Uint8Array, count: number): void {
  users.set(buffer, count);
}

/** Nobody uses the piece any more who was given it together with the caller; alone, unless it is shared. */
export function letGo({ buffer }: Uint8Array): void {
  const left = (users.get(buffer) ?? 1) - 1;
  if (left > 0) return void users.set(buffer, left);
  const reuse = reusers.get(buffer);
  if (reuse === undefined) (buffer as ArrayBuffer).transfer(0);
  else reuse((buffer as ArrayBuffer).transfer());
}
