/** Formats a request with keys for the log as etcd does. Values are replaced by their size. */

import { WireError } from '#core/base/wire.ts';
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
import { ElectionService, KVService, LockService } from '#core/gen/services.ts';
import {
  decodeCampaignRequest,
  decodeLeaderRequest,
  decodeProclaimRequest,
  decodeResignRequest,
} from '#core/gen/v3electionpb.ts';
import { decodeLockRequest, decodeUnlockRequest } from '#core/gen/v3lockpb.ts';

const KEY_BYTES_MAX = 128;
const CHARS_MAX = 8 * 1024;

const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => object>> = {
  [KVService.methods.Range.path]: decodeRangeRequest,
  [KVService.methods.Put.path]: decodePutRequest,
  [KVService.methods.DeleteRange.path]: decodeDeleteRangeRequest,
  [KVService.methods.Txn.path]: decodeTxnRequest,
  [KVService.methods.RangeStream.path]: decodeRangeRequest,
  [LockService.methods.Lock.path]: decodeLockRequest,
  [LockService.methods.Unlock.path]: decodeUnlockRequest,
  [ElectionService.methods.Campaign.path]: decodeCampaignRequest,
  [ElectionService.methods.Proclaim.path]: decodeProclaimRequest,
  [ElectionService.methods.Leader.path]: decodeLeaderRequest,
  [ElectionService.methods.Resign.path]: decodeResignRequest,
};

const ENUMS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  sortOrder: SortOrder,
  sortTarget: SortTarget,
  result: CompareResult,
  target: CompareTarget,
};

/** Empty for other methods, as in etcd, and for a malformed request. */
export function requestContent(path: string, request: Uint8Array): string {
  try {
    const text = fieldsOf(DECODERS[path]?.(request) ?? {});
    return text.length > CHARS_MAX ? `${text.slice(0, CHARS_MAX)}...` : text;
  } catch (error) {
    if (error instanceof WireError) return '';
    throw error;
  }
}

/** In protobuf's text format, on one line; fields with their default value are left out. Stops beyond CHARS_MAX. */
function fieldsOf(message: object): string {
  let text = '';
  for (const [name, value] of Object.entries(message as Record<string, unknown>)) {
    for (const item of Array.isArray(value) ? (value as unknown[]) : [value]) {
      if (text.length > CHARS_MAX) return text;
      const shown = field(name, item);
      text += text === '' || shown === '' ? shown : ` ${shown}`;
    }
  }
  return text;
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
