/** Formats a KV request for the log as etcd does. Values are replaced by their size. */

import {
  CompareResult,
  CompareTarget,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  SortOrder,
  SortTarget,
} from '#core/gen/rpc.ts';
import { KVService } from '#core/gen/services.ts';

const KEY_BYTES_MAX = 128;
const CHARS_MAX = 8 * 1024;

const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => object>> = {
  [KVService.methods.Range.path]: decodeRangeRequest,
  [KVService.methods.Put.path]: decodePutRequest,
  [KVService.methods.DeleteRange.path]: decodeDeleteRangeRequest,
  [KVService.methods.Txn.path]: decodeTxnRequest,
};

const ENUMS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  sortOrder: SortOrder,
  sortTarget: SortTarget,
  result: CompareResult,
  target: CompareTarget,
};

/** Empty for other methods, as in etcd. */
export function requestContent(path: string, request: Uint8Array): string {
  const message = DECODERS[path]?.(request);
  if (message === undefined) return '';
  const text = fieldsOf(message);
  return text.length > CHARS_MAX ? `${text.slice(0, CHARS_MAX)}...` : text;
}

/** In protobuf's text format, on one line; fields with their default value are left out. */
function fieldsOf(message: object): string {
  const fields = Object.entries(message).flatMap(([name, value]: [string, unknown]) =>
    (Array.isArray(value) ? value : [value]).map((item: unknown) => field(name, item)),
  );
  return fields.filter((text) => text !== '').join(' ');
}

function field(name: string, value: unknown): string {
  if (value === undefined || value === false || value === 0 || value === 0n) return '';
  const shown = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  if (value instanceof Uint8Array) {
    if (name === 'value') return `value_size:${value.length}`;
    return value.length === 0 ? '' : `${shown}:${quoted(value)}`;
  }
  if (typeof value === 'object') return `${shown}:<${fieldsOf(value as object)}>`;
  const symbol = Object.entries(ENUMS[name] ?? {}).find(([, number]) => number === value)?.[0];
  return `${shown}:${symbol ?? (value as number | bigint | true)}`;
}

/** Bytes outside printable ASCII are escaped in octal. */
function quoted(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes.subarray(0, KEY_BYTES_MAX)) {
    const char = String.fromCharCode(byte);
    if (char === '"' || char === '\\') text += `\\${char}`;
    else text += byte >= 0x20 && byte < 0x7f ? char : `\\${byte.toString(8).padStart(3, '0')}`;
  }
  return bytes.length > KEY_BYTES_MAX ? `"${text}"...` : `"${text}"`;
}
