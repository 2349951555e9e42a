/** Reads a large file in chunks, to send it over a connection. */
import type { Clock } from '#core/ports/clock.ts';

/**
 * `read` fills the buffer from the given position. Each chunk has its own buffer. The generator yields to the event
 * loop after every `chunksPerIteration` chunks.
 */
export async function* fileChunks(
  read: (into: Uint8Array, position: number) => void,
  sizeBytes: number,
  chunkBytes: number,
  clock: Clock,
  chunksPerIteration = 1,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < sizeBytes; at += chunkBytes) {
    const chunk = new Uint8Array(Math.min(chunkBytes, sizeBytes - at));
    read(chunk, at);
    yield chunk;
    if ((at / chunkBytes + 1) % chunksPerIteration === 0) await new Promise<void>((resolve) => clock.soon(resolve));
  }
}
