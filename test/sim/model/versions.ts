/** Formats versions of keys as text, which the simulator compares. */
import { toBinaryString } from '#core/base/bytes.ts';
import { decodeKeyValue } from '#core/gen/mvccpb.ts';
import type { Version } from '../../model/mvcc-model.ts';

export function versionText({ key, value, createRevision, main, version, lease }: Version, keysOnly = false): string {
  return kvText(key, keysOnly ? '' : value, createRevision, main, version, lease);
}

/** Formats an encoded KeyValue. */
export function encodedText(bytes: Uint8Array): string {
  const { key, value, createRevision, modRevision, version, lease } = decodeKeyValue(bytes);
  return kvText(toBinaryString(key), toBinaryString(value), createRevision, modRevision, version, lease);
}

function kvText(key: string, value: string, create: number, mod: number, version: number, lease: bigint): string {
  const shown = value.length > 24 ? `${value.slice(0, 12)}+${value.length - 12}` : value;
  return `${key}=${shown}@${mod}/c${create}/v${version}${lease === 0n ? '' : `/l${lease}`}`;
}
