/**
 * Splits the bytes from a socket into frames. Frames are passed on as ranges of the received chunk (zero-copy). A
 * large DATA frame that spans chunks is passed on as several frames. Any other such frame is copied into its own buffer.
 */

import {
  ConnectionError,
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
  PREFACE,
  protocolError,
} from './protocol.ts';

/** A shorter first part would pass for a small request, which needs no admission. */
const FIRST_PART_BYTES_MIN = 2048;

export interface FrameSink {
  /** The payload is buf[start, end), and the sink may retain it. Throws ConnectionError to close the connection. */
  frame(type: number, flags: number, streamId: number, buf: Buffer, start: number, end: number): void;
}

export class FrameParser {
  readonly #sink: FrameSink;
  /** Bytes of the client's preface received so far. */
  #prefaceBytes = 0;
  /** An incomplete frame. Once the header has arrived, the buffer has the frame's full size. */
  #partial: Buffer | undefined;
  #partialBytes = 0;
  /** The DATA frame that is being passed on in parts. */
  #split: { readonly flags: number; readonly streamId: number; leftBytes: number } | undefined;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  get isPrefaceComplete(): boolean {
    return this.#prefaceBytes === PREFACE.length;
  }

  /**
   * Parses the chunk, stopping early if `isDone` returns true before a frame. Returns the number of bytes consumed. The
   * caller must feed the rest again before any other bytes.
   */
  feed(chunk: Buffer, isDone: () => boolean): number {
    let at = this.isPrefaceComplete ? 0 : this.#preface(chunk);
    if (this.#partial !== undefined) at = this.#completePartial(chunk, at);
    else at = this.#emitPart(chunk, at);
    const end = chunk.length;
    while (end - at >= FRAME_HEADER_BYTES) {
      if (isDone()) return at;
      const next = at + FRAME_HEADER_BYTES + payloadLength(chunk, at);
      if (next > end) break;
      this.#emit(chunk, at, next);
      at = next;
    }
    if (at < end) this.#startPartial(chunk, at);
    return end;
  }

  #preface(chunk: Buffer): number {
    const bytes = Math.min(PREFACE.length - this.#prefaceBytes, chunk.length);
    const expected = PREFACE.subarray(this.#prefaceBytes, this.#prefaceBytes + bytes);
    if (!expected.equals(chunk.subarray(0, bytes))) throw protocolError('not the HTTP/2 preface');
    this.#prefaceBytes += bytes;
    return bytes;
  }

  #startPartial(chunk: Buffer, at: number): void {
    const have = chunk.length - at;
    const size = have >= FRAME_HEADER_BYTES ? FRAME_HEADER_BYTES + payloadLength(chunk, at) : FRAME_HEADER_BYTES;
    const flags = chunk[at + 4] as number;
    if (have >= FIRST_PART_BYTES_MIN && chunk[at + 3] === FrameType.Data && (flags & Flag.Padded) === 0) {
      this.#split = { flags, streamId: streamIdAt(chunk, at), leftBytes: size - FRAME_HEADER_BYTES };
      this.#emitPart(chunk, at + FRAME_HEADER_BYTES);
      return;
    }
    this.#partial = Buffer.allocUnsafe(size);
    chunk.copy(this.#partial, 0, at);
    this.#partialBytes = have;
  }

  /** Passes on what the chunk has of the split frame, and returns the offset after it. */
  #emitPart(chunk: Buffer, at: number): number {
    const split = this.#split;
    if (split === undefined || at === chunk.length) return at;
    const end = Math.min(chunk.length, at + split.leftBytes);
    split.leftBytes -= end - at;
    if (split.leftBytes === 0) this.#split = undefined;
    this.#sink.frame(FrameType.Data, split.leftBytes === 0 ? split.flags : 0, split.streamId, chunk, at, end);
    return end;
  }

  /** Returns the offset in `chunk` after the bytes of the partial frame. */
  #completePartial(chunk: Buffer, from: number): number {
    let at = from;
    let partial = this.#partial as Buffer;
    for (;;) {
      const bytes = Math.min(partial.length - this.#partialBytes, chunk.length - at);
      chunk.copy(partial, this.#partialBytes, at, at + bytes);
      this.#partialBytes += bytes;
      at += bytes;
      if (this.#partialBytes < partial.length) return at;
      const size = FRAME_HEADER_BYTES + payloadLength(partial, 0);
      if (size === partial.length) break;
      // That was only the header.
      const frame = Buffer.allocUnsafe(size);
      partial.copy(frame);
      partial = frame;
      this.#partial = frame;
    }
    this.#partial = undefined;
    this.#emit(partial, 0, partial.length);
    return at;
  }

  #emit(buf: Buffer, at: number, end: number): void {
    const streamId = streamIdAt(buf, at);
    this.#sink.frame(buf[at + 3] as number, buf[at + 4] as number, streamId, buf, at + FRAME_HEADER_BYTES, end);
  }
}

function streamIdAt(buf: Buffer, at: number): number {
  return (
    (((buf[at + 5] as number) & 0x7f) << 24) |
    ((buf[at + 6] as number) << 16) |
    ((buf[at + 7] as number) << 8) |
    (buf[at + 8] as number)
  );
}

function payloadLength(buf: Buffer, at: number): number {
  const length = ((buf[at] as number) << 16) | ((buf[at + 1] as number) << 8) | (buf[at + 2] as number);
  if (length > FRAME_BYTES_MAX) throw new ConnectionError(ErrorCode.FrameSizeError, `a frame of ${length} bytes`);
  return length;
}
