import type { ServerResponse } from 'node:http';

/** Up to this size, one copy is cheaper than several writes. */
const FRAMED_BYTES_MAX = 4000;
const CR = 0x0d;
const LF = 0x0a;

/**
 * Writes the next part of a response whose headers are sent. A short part is framed here and written at once. Node
 * would split it into four socket writes and defer them to the next tick, so a follower would wait for its entries
 * while the leader applies earlier ones.
 */
export function writeBodyPart(response: ServerResponse, bytes: Uint8Array, done: (error?: Error | null) => void): void {
  const { socket } = response;
  // A corked response buffers earlier parts, which this one must not overtake.
  const isDirect = response.chunkedEncoding && !response.writableCorked && socket?.writable === true;
  if (isDirect && bytes.length > 0 && bytes.length <= FRAMED_BYTES_MAX) socket.write(chunkOf(bytes), done);
  else response.write(bytes, done);
}

/** A chunk of HTTP/1.1: a line with the length in hex, then a line with the bytes. */
function chunkOf(bytes: Uint8Array): Buffer {
  const digits = bytes.length.toString(16);
  const chunk = Buffer.allocUnsafe(digits.length + bytes.length + 4);
  let at = 0;
  for (; at < digits.length; at++) chunk[at] = digits.charCodeAt(at);
  chunk[at++] = CR;
  chunk[at++] = LF;
  chunk.set(bytes, at);
  chunk[chunk.length - 2] = CR;
  chunk[chunk.length - 1] = LF;
  return chunk;
}
