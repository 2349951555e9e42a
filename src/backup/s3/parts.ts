/** Regroups chunks of any size into the parts of a multipart upload. */

/** Some servers require all parts but the last to have the same size. */
export const PART_BYTES = 8 * 1024 * 1024;
const FIRST_BYTES = 64 * 1024;

/** The last part is shorter than the others, and may be empty. Chunks are copied, so the producer may reuse them. */
export async function* inParts(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  let part = new Uint8Array(FIRST_BYTES);
  let used = 0;
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    for (let at = 0; at < chunk.length;) {
      const taken = chunk.subarray(at, at + PART_BYTES - used);
      part = withCapacity(part, used, used + taken.length);
      part.set(taken, used);
      used += taken.length;
      at += taken.length;
      if (used < PART_BYTES) continue;
      yield part;
      part = new Uint8Array(PART_BYTES);
      used = 0;
    }
  }
  yield part.subarray(0, used);
}

/** Grows the buffer on demand, because most objects are small. */
function withCapacity(part: Uint8Array<ArrayBuffer>, used: number, bytes: number): Uint8Array<ArrayBuffer> {
  if (bytes <= part.length) return part;
  const larger = new Uint8Array(Math.min(PART_BYTES, Math.max(bytes, 2 * part.length)));
  larger.set(part.subarray(0, used));
  return larger;
}
