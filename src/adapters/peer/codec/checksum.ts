/** Appends and verifies the CRC-32 of a database image in transit. LMDB does not validate the file that it maps. */
import { crc32 } from 'node:zlib';
import { concatBytes, getUint32BE, putUint32BE } from '#core/base/bytes.ts';

export const CHECKSUM_BYTES = 4;

export async function* withChecksum(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let crc = 0;
  for await (const chunk of chunks) {
    crc = crc32(chunk, crc);
    yield chunk;
  }
  const checksum = new Uint8Array(CHECKSUM_BYTES);
  putUint32BE(checksum, 0, crc);
  yield checksum;
}

/** Strips the checksum that withChecksum() appended. Throws at the end of the stream if it does not match. */
export async function* checked(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let crc = 0;
  /** The latest bytes are held back, because they may end in the checksum. */
  let held: Uint8Array = new Uint8Array(0);
  for await (const chunk of chunks) {
    if (chunk.length < CHECKSUM_BYTES) {
      held = concatBytes(held, chunk);
      continue;
    }
    crc = crc32(held, crc);
    yield held;
    held = chunk;
  }
  const rest = held.subarray(0, -CHECKSUM_BYTES);
  if (held.length < CHECKSUM_BYTES || getUint32BE(held, rest.length) !== crc32(rest, crc)) {
    throw new Error('the database was changed on its way');
  }
  yield rest;
}
