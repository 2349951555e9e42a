/**
 * A part of a long message, laid out as it leaves: in frames of HTTP/2, each behind a gap for its header. The thread that reads a range writes
 * it so, and the one that sends only fills the gaps. For everybody else it is a list of pieces like any other.
 */
import { assert } from './assert.ts';

export const GAP_BYTES = 9;
/** Every client takes frames with so much payload. */
export const PAYLOAD_BYTES = 16_384;
/** From one gap to the next. */
export const STRIDE_BYTES = GAP_BYTES + PAYLOAD_BYTES;
/** A full block is as much as a socket with TLS is given at once. */
export const BLOCK_BYTES = 32 * STRIDE_BYTES;

const byFirstPiece = new WeakMap<Uint8Array, FramedBlock>();

export class FramedBlock {
  /** With the gaps. Only the last frame may be shorter than the others, and nothing else is in this buffer. */
  readonly bytes: Uint8Array;
  /** The payload of each frame. These bytes never change. */
  readonly pieces: Uint8Array[] = [];
  /** Of all pieces together. */
  readonly length: number;
  /** While a socket may still read the gaps, nobody else writes to them. */
  isLent = false;

  constructor(bytes: Uint8Array) {
    const { buffer, byteOffset, length } = bytes;
    assert(byteOffset === 0 && length > GAP_BYTES, 'not a block of frames', { byteOffset, length });
    this.bytes = bytes;
    for (let at = GAP_BYTES; at < length; at += STRIDE_BYTES) {
      this.pieces.push(new Uint8Array(buffer, at, Math.min(PAYLOAD_BYTES, length - at)));
    }
    this.length = length - this.pieces.length * GAP_BYTES;
    byFirstPiece.set(this.pieces[0] as Uint8Array, this);
  }

  /** The block whose pieces stand in the list from `at` on, if there is one. */
  static at(pieces: readonly Uint8Array[], at: number): FramedBlock | undefined {
    const block = byFirstPiece.get(pieces[at] as Uint8Array);
    const isWhole = block === undefined || pieces[at + block.pieces.length - 1] === block.pieces.at(-1);
    assert(isWhole, 'a message has only a part of a block');
    return block;
  }
}
