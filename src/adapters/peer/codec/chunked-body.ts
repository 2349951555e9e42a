/** Decodes HTTP/1.1's chunked transfer coding (RFC 9112, section 7.1) in place. Node's parser copies the data. */
import { FrameError } from './stream-codec.ts';

const CR = 0x0d;
const LF = 0x0a;
/** What may follow a chunk's size, besides the end of the line: a semicolon, a space or a tab. */
const EXTENSION_STARTS: readonly number[] = [0x3b, 0x20, 0x09];
/** Go's limit. */
const LINE_BYTES_MAX = 4096;

export class ChunkedBody {
  #state: 'size' | 'extension' | 'size-lf' | 'data' | 'data-cr' | 'data-lf' | 'ended' = 'size';
  /** The size as far as it is read, and then the data that is still to come. */
  #left = 0;
  #lineBytes = 0;

  /** Whether the last chunk has begun. Trailers are ignored. */
  get hasEnded(): boolean {
    return this.#state === 'ended';
  }

  /** Returns the data as views of `input`. Throws FrameError on malformed input. */
  decode(input: Uint8Array): Uint8Array[] {
    const parts: Uint8Array[] = [];
    for (let at = 0; at < input.length && !this.hasEnded;) {
      if (this.#state === 'data') {
        const data = input.subarray(at, Math.min(input.length, at + this.#left));
        at += data.length;
        this.#left -= data.length;
        if (this.#left === 0) this.#state = 'data-cr';
        parts.push(data);
      } else if (!this.#accept(input[at++] as number)) throw new FrameError('malformed chunked encoding');
    }
    return parts;
  }

  #accept(byte: number): boolean {
    switch (this.#state) {
      case 'size':
        return ++this.#lineBytes <= LINE_BYTES_MAX && this.#acceptInSize(byte);
      case 'extension':
        if (byte === CR) this.#state = 'size-lf';
        return ++this.#lineBytes <= LINE_BYTES_MAX && byte !== LF;
      case 'size-lf':
        this.#state = this.#left === 0 ? 'ended' : 'data';
        return byte === LF;
      case 'data-cr':
        this.#state = 'data-lf';
        return byte === CR;
      default:
        this.#state = 'size';
        this.#lineBytes = 0;
        return byte === LF;
    }
  }

  #acceptInSize(byte: number): boolean {
    const digit = hexDigit(byte);
    if (digit !== undefined) {
      this.#left = 16 * this.#left + digit;
      return Number.isSafeInteger(this.#left);
    }
    this.#state = byte === CR ? 'size-lf' : 'extension';
    return this.#lineBytes > 1 && (byte === CR || EXTENSION_STARTS.includes(byte));
  }
}

function hexDigit(byte: number): number | undefined {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x61 + 10 : undefined;
}
