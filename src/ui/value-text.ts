/** Values as text. */
import { utf8Decode } from '#core/base/utf8.ts';

/** Whether the value is UTF-8 without control characters other than tabs and line ends. */
export function isText(value: Uint8Array): boolean {
  const text = utf8Decode(value);
  return text !== undefined && !/[^\P{Cc}\t\n\r]/u.test(text);
}

/** At most the first `bytesMax` bytes. The cut does not split a UTF-8 character. */
export function headOf(value: Uint8Array, bytesMax: number): Uint8Array {
  let end = bytesMax;
  while (end > bytesMax - 3 && ((value[end] ?? 0) & 0xc0) === 0x80) end--;
  return value.subarray(0, end);
}

/** Lines of 16 bytes: offset, bytes, characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = Array.from(bytes.subarray(at, at + 16));
    const hex = row.map((byte, i) => hexByte(byte) + (i === 7 ? ' ' : '')).join(' ');
    const chars = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(8, '0')}  ${hex.padEnd(48)}  ${chars}`);
  }
  return lines.join('\n');
}

/** Indented, if the text is a JSON object or array; numbers keep their digits. */
export function prettyJson(text: string): string | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return indented(text);
}

/** Indents valid JSON token by token: parsing would round long numbers. */
function indented(json: string): string {
  let out = '';
  let depth = 0;
  const line = (): string => `\n${'  '.repeat(depth)}`;
  for (const [token] of json.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    if (token === '{' || token === '[') {
      depth++;
      out += token + line();
    } else if (token === '}' || token === ']') {
      depth--;
      out = /[[{]\s*$/.test(out) ? out.trimEnd() + token : out + line() + token;
    } else if (token === ',') out += token + line();
    else out += token === ':' ? ': ' : token;
  }
  return out;
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, '0');
}
