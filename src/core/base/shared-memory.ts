/**
 * Reference counts for response buffers, so that each is freed as soon as its last user releases it. Left to the
 * garbage collector, one second of responses would use more memory than everything else. A buffer that is never
 * released is still collected.
 */

/** Only segments of at least this size are freed explicitly. Smaller ones may share a buffer and gain little. */
export const FREED_BYTES_MIN = 16 * 1024;

const users = new WeakMap<ArrayBufferLike, number>();
const reusers = new WeakMap<ArrayBufferLike, (buffer: ArrayBuffer) => void>();

/** On its last release, the buffer goes to `reuse` instead of being freed. All its views are detached by then. */
export function reuseAfterwards({ buffer }: Uint8Array, reuse: (buffer: ArrayBuffer) => void): void {
  reusers.set(buffer, reuse);
}

/** Sets the number of users of the segment's buffer. Each user calls releaseShared once for the whole buffer. */
export function shareAmong({ buffer }: Uint8Array, count: number): void {
  users.set(buffer, count);
}

/** Releases the caller's reference to the segment's buffer. Without shareAmong, the caller is the only user. */
export function releaseShared({ buffer }: Uint8Array): void {
  const left = (users.get(buffer) ?? 1) - 1;
  if (left > 0) return void users.set(buffer, left);
  const reuse = reusers.get(buffer);
  if (reuse === undefined) (buffer as ArrayBuffer).transfer(0);
  else reuse((buffer as ArrayBuffer).transfer());
}
