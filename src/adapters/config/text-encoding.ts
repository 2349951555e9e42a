/** Decodes a hand-edited text file, whichever editor saved it. */

/** The bytes cannot be decoded unambiguously. The message says why. */
export class EncodingProblem extends Error {
  override readonly name = 'EncodingProblem';
}

const LINE_END = /\r\n?|\n/g;

/**
 * Decodes UTF-8, or UTF-16 with or without a byte-order mark, and converts CRLF and CR to LF. Throws EncodingProblem
 * for anything else: a code page cannot be detected, and a wrong guess would silently change names.
 */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  if (!isText(bytes, encoding)) throw new EncodingProblem(problemOf(bytes, encoding));
  return new TextDecoder(encoding).decode(bytes).replaceAll(LINE_END, '\n');
}

function isText(bytes: Uint8Array, encoding: string): boolean {
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  // A file begins with an ASCII character, and in UTF-16 one of its two bytes is zero.
  if (first !== 0 && second === 0) return 'utf-16le';
  if (first === 0 && second !== undefined && second !== 0) return 'utf-16be';
  return 'utf-8';
}

function problemOf(bytes: Uint8Array, encoding: string): string {
  if (encoding !== 'utf-8') return `it is not valid ${encoding.toUpperCase()}; save it as UTF-8`;
  const lines = Buffer.from(bytes).toString('latin1').split(LINE_END);
  const line = 1 + lines.findIndex((text) => !isText(Buffer.from(text, 'latin1'), encoding));
  return `line ${line} is not UTF-8, but perhaps of a Windows code page; save the file as UTF-8`;
}
