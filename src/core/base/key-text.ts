/** Keys as text for terminals, messages and labels. The dashboard uses the same notation. */
import { concatBytes } from './bytes.ts';
import { utf8Decode, utf8Encode } from './utf8.ts';

/** Control, bidirectional and invisible characters, which could command a terminal or make one key look like another. */
const UNSAFE = /[\\\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}]/gu;

/** One line that stands for exactly these bytes: printable UTF-8 as it is, a backslash doubled, all else as \xNN. */
export function keyText(key: Uint8Array): string {
  const text = utf8Decode(key);
  return text === undefined ? escapeBytes(key) : safeText(text);
}

/** The same for text. */
export function safeText(text: string): string {
  return text.replaceAll(UNSAFE, (char) => escapeBytes(utf8Encode(char)));
}

/** The inverse of keyText(). An incomplete escape is taken literally. */
export function keyOfText(text: string): Uint8Array {
  const parts = Array.from(text.matchAll(/\\x([\da-fA-F]{2})|\\\\|[^\\]+|\\/g), ([part, hex]) =>
    hex === undefined ? utf8Encode(part === '\\\\' ? '\\' : part) : Uint8Array.of(parseInt(hex, 16)),
  );
  return concatBytes(...parts);
}

function escapeBytes(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => {
    if (byte === 0x5c) return '\\\\';
    return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`;
  }).join('');
}
