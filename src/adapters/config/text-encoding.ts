/** Decodes a hand-edited text file. */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/**
 * Decodes UTF-8, or the encoding that a byte-order mark names, and converts CRLF and CR to LF. Throws for invalid text
 * and for a NUL: a guessed encoding would silently change names and passwords.
 */
export function decodeText(bytes: Uint8Array): string {
  const encoding = getBOMEncoding(bytes) ?? 'utf-8';
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (error) {
    throw new Error(`it is not valid ${encoding.toUpperCase()}; save the file as UTF-8`, { cause: error });
  }
  if (text.includes('\0'))
    throw new Error('it holds a NUL character, as UTF-16 without a byte-order mark does; save the file as UTF-8');
  return text.replaceAll(/\r\n?/g, '\n');
}
