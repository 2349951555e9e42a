/** UTF-8 for keys, names and stored text, in which a byte-order mark is an ordinary character. */
import { equalBytes } from './bytes.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Lone surrogates become U+FFFD. */
export function utf8Encode(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Returns undefined for invalid UTF-8. A fatal decoder would throw, which is too slow for a scan of binary keys. */
export function utf8Decode(bytes: Uint8Array): string | undefined {
  const text = decoder.decode(bytes);
  return !text.includes('\ufffd') || equalBytes(utf8Encode(text), bytes) ? text : undefined;
}
