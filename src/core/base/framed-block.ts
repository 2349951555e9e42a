/**
 * Part of a large message in its wire layout: HTTP/2 frame payloads, each preceded by a gap for the frame header. The
 * thread that reads a range writes this layout, so the sending thread only fills in the gaps. All other code sees an
 * ordinary list of segments.
 */
import { assert } from './assert.ts';

export const GAP_BYTES = 9;
/** The largest frame payload that every HTTP/2 client must accept. */
export const PAYLOAD_BYTES = 16_384;
/** From one gap to the next. */
export const STRIDE_BYTES = GAP_BYTES + PAYLOAD_BYTES;
/** A full block is the size of one write to a TLS socket. */
export const BLOCK_BYTES = 32 * STRIDE_BYTES;

const byFirstSegment = new WeakMap<Uint8Array, FramedBlock>();

export class FramedBlock {
  /** With the gaps. Only the last frame may be shorter than the others, and nothing else is in this buffer. */
  readonly bytes: Uint8Array;
  /** The payload of each frame. These bytes never change. */
  readonly segments: Uint8Array[] = [];
  /** The total payload length. */
  readonly length: number;
  /** True while a socket may still read the gaps. No other sender may write to them meanwhile. */
  isInFlight = false;

  constructor(bytes: Uint8Array) {
    const { buffer, byteOffset, length } = bytes;
    assert(byteOffset === 0 && length > GAP_BYTES, 'not a block of frames', { byteOffset, length });
    this.bytes = bytes;
    for (let at = GAP_BYTES; at < length; at += STRIDE_BYTES) {
      this.segments.push(new Uint8Array(buffer, at, Math.min(PAYLOAD_BYTES, length - at)));
    }
    this.length = length - this.segments.length * GAP_BYTES;
    byFirstSegment.set(this.segments[0] as Uint8Array, this);
  }

  /** The block whose payloads appear in the list from index `at` on, if there is one. */
  static at(segments: readonly Uint8Array[], at: number): FramedBlock | undefined {
    const block = byFirstSegment.get(segments[at] as Uint8Array);
    const isComplete = block === undefined || segments[at + block.segments.length - 1] === block.segments.at(-1);
    assert(isComplete, 'a message has only a part of a block');
    return block;
  }
}
