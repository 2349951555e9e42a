/** Recognises the encoding of a stored value from its first bytes. */
import { toBinaryString } from '../base/bytes.ts';
import { isFramed } from './frame.ts';

export type ValueEncoding =
  | { readonly type: 'protobuf' | 'json' | 'cbor' | 'framed' | 'unknown' }
  /** `provider` is `aescbc`, `aesgcm`, `secretbox` or `kms`. `keyName` names the key or the KMS plugin, and may be empty. */
  | { readonly type: 'encrypted'; readonly provider: string; readonly version: string; readonly keyName: string }
  | { readonly type: 'compressed'; readonly algorithm: string };

export const PROTOBUF_MAGIC = 'k8s\0';
/** The tag "self-described CBOR". */
const CBOR_MAGIC = '\xd9\xd9\xf7';
const ENCRYPTED = /^k8s:enc:([a-z0-9]+):(v\d+):(?:([\w.-]+):)?/;
const COMPRESSED = [
  { algorithm: 'gzip', magic: '\x1f\x8b\x08' },
  { algorithm: 'zstd', magic: '\x28\xb5\x2f\xfd' },
  { algorithm: 'lz4', magic: '\x04\x22\x4d\x18' },
  { algorithm: 'snappy', magic: '\xff\x06\0\0sNaPpY' },
] as const;
const HEAD_BYTES = 128;

/** Does not check that the rest of the value is well formed. */
export function encodingOf(value: Uint8Array): ValueEncoding {
  if (isFramed(value)) return { type: 'framed' };
  const head = toBinaryString(value.subarray(0, HEAD_BYTES));
  if (head.startsWith(PROTOBUF_MAGIC)) return { type: 'protobuf' };
  if (head.startsWith('{')) return { type: 'json' };
  if (head.startsWith(CBOR_MAGIC)) return { type: 'cbor' };
  const [, provider, version = '', keyName = ''] = ENCRYPTED.exec(head) ?? [];
  if (provider !== undefined) return { type: 'encrypted', provider, version, keyName };
  const compressed = COMPRESSED.find(({ magic }) => head.startsWith(magic));
  return compressed === undefined ? { type: 'unknown' } : { type: 'compressed', algorithm: compressed.algorithm };
}
