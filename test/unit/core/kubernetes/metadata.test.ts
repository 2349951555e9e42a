import { gzipSync, zstdCompressSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { encodingOf } from '#core/kubernetes/encoding.ts';
import { lastManager, metadataOf, quickMetadataOf } from '#core/kubernetes/metadata.ts';
import { field, storedObject } from '../../../support/kubernetes-values.ts';
import * as fc from '../../../support/fast-check.ts';

const EXPECTED = {
  apiVersion: 'v1',
  kind: 'Secret',
  name: 'token',
  namespace: 'shop',
  uid: 'u-2',
  createdSeconds: 1_700_000_000,
  deletionSeconds: 1_700_000_060,
  labels: [['app', 'wéb']],
  owners: [{ apiVersion: 'v1', kind: 'Service', name: 'web', uid: 'u-1', isController: true }],
  managers: [
    { manager: 'operator', operation: 'Update', subresource: 'status', timeSeconds: 1_700_000_060 },
    { manager: 'kubectl', operation: 'Update', subresource: '', timeSeconds: 1_700_000_000 },
  ],
};

const DOCUMENT = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: {
    name: 'token',
    namespace: 'shop',
    uid: 'u-2',
    generation: 3,
    creationTimestamp: '2023-11-14T22:13:20Z',
    deletionTimestamp: '2023-11-14T22:14:20Z',
    labels: { app: 'wéb' },
    ownerReferences: [{ apiVersion: 'v1', kind: 'Service', name: 'web', uid: 'u-1', controller: true }],
    managedFields: [
      { manager: 'operator', operation: 'Update', subresource: 'status', time: '2023-11-14T22:14:20Z' },
      { manager: 'kubectl', operation: 'Update', time: '2023-11-14T22:13:20Z' },
    ],
  },
};

/** Writes strings as byte strings, as the API server does. Lengths and numbers must be below 256. */
function cbor(value: unknown): Buffer {
  const head = (major: number, count: number): Buffer =>
    Buffer.from(count < 24 ? [(major << 5) | count] : [(major << 5) | 24, count]);
  if (typeof value === 'boolean') return Buffer.from([value ? 0xf5 : 0xf4]);
  if (typeof value === 'number') return head(0, value);
  if (typeof value === 'string') return Buffer.concat([head(2, Buffer.byteLength(value)), Buffer.from(value)]);
  if (Array.isArray(value)) return Buffer.concat([head(4, value.length), ...value.map(cbor)]);
  const entries = Object.entries(value as object);
  return Buffer.concat([head(5, entries.length), ...entries.flat().map(cbor)]);
}

const CBOR_MAGIC = Buffer.from('d9d9f7', 'hex');
const VALUES = {
  protobuf: storedObject({ ...EXPECTED, labels: { app: 'wéb' } }),
  json: Buffer.from(JSON.stringify(DOCUMENT)),
  cbor: Buffer.concat([CBOR_MAGIC, cbor(DOCUMENT)]),
};

describe.each(Object.entries(VALUES))('a Kubernetes object encoded as %s', (type, value) => {
  test('has its encoding detected and its metadata parsed', () => {
    expect(encodingOf(value)).toEqual({ type });
    expect(metadataOf(value)).toEqual(EXPECTED);
    expect(lastManager(metadataOf(value)!)?.manager).toBe('operator');
  });

  test('never makes the parser throw when it is truncated or mutated', async () => {
    const edits = fc.array(fc.tuple(fc.nat(value.length - 1), fc.nat(255)), { maxLength: 4 });
    await fc.assert(
      fc.property(edits, fc.nat(2 * value.length), (changes, length) => {
        const altered = Buffer.from(value);
        for (const [at, byte] of changes) altered[at] = byte;
        metadataOf(altered.subarray(0, length));
      }),
      { seed: 1, numRuns: 2000 },
    );
  });
});

describe('other values', () => {
  test.each([
    ['k8s:enc:aescbc:v1:key1:\x01', { type: 'encrypted', provider: 'aescbc', version: 'v1', keyName: 'key1' }],
    ['k8s:enc:kms:v2:vault-kms:\n', { type: 'encrypted', provider: 'kms', version: 'v2', keyName: 'vault-kms' }],
    ['k8s:enc:secretbox:v1:\x1b[2J:', { type: 'encrypted', provider: 'secretbox', version: 'v1', keyName: '' }],
    [gzipSync('x'), { type: 'compressed', algorithm: 'gzip' }],
    [zstdCompressSync('x'), { type: 'compressed', algorithm: 'zstd' }],
    ['', { type: 'unknown' }],
    ['k8s', { type: 'unknown' }],
    ['{"a":1}', { type: 'json' }],
  ])('the encrypted or unrecognized value %# has no metadata', (value, encoding) => {
    expect(encodingOf(Buffer.from(value))).toEqual(encoding);
    expect(metadataOf(Buffer.from(value))).toBeUndefined();
  });

  test('absent and null fields read as empty', () => {
    const json = '{"apiVersion":"v1","kind":"X","metadata":{"deletionTimestamp":null,"ownerReferences":7}}';
    for (const value of [Buffer.from(json), storedObject({ apiVersion: 'v1', kind: 'X', name: '' })])
      expect(metadataOf(value)).toMatchObject({ name: '', deletionSeconds: undefined, owners: [], managers: [] });
  });

  test('CBOR with deep nesting or a huge length is refused', () => {
    expect(metadataOf(Buffer.concat([CBOR_MAGIC, Buffer.alloc(1 << 20, 0x81)]))).toBeUndefined();
    expect(metadataOf(Buffer.concat([CBOR_MAGIC, Buffer.from('9bffffffffffffffff00', 'hex')]))).toBeUndefined();
  });
});

test('quickMetadataOf parses a large protobuf object, but returns undefined if the metadata itself is large', () => {
  const object = { apiVersion: 'v1', kind: 'ConfigMap', name: 'big' };
  const labels = Object.fromEntries(Array.from({ length: 5000 }, (_, i) => [`label-${i}`, 'v'.repeat(60)]));
  expect(quickMetadataOf(storedObject({ ...object, rest: field(2, 'x'.repeat(500_000)) }))?.name).toBe('big');
  expect(quickMetadataOf(storedObject({ ...object, labels }))).toBeUndefined();
});
