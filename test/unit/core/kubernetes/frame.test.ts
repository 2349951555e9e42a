/** Every reader of objects understands the API server's compression, or treats the value as unreadable. */
import { expect, test } from 'vitest';
import { metadataOf, quickMetadataOf } from '#core/kubernetes/metadata.ts';
import { rootOf } from '#core/kubernetes/roots.ts';
import { objectFacts } from '#adapters/http/ui/kubernetes-object.ts';
import { isOpaque } from '#tools/undo/objects.ts';
import { isSecret } from '../../../../src/ui/kubernetes.ts';
import { compressed, field, frame, storedObject } from '../../../support/kubernetes-values.ts';

const FIELDS = { apiVersion: 'v1', kind: 'Secret', name: 'a', namespace: 'shop' };
const OBJECT = storedObject(FIELDS);
const KEY = Buffer.from('/custom/secrets/shop/a');
/** The declared size, and the stream. */
const BODY = compressed(OBJECT).subarray(9);

function afterEmptyBlocks(count: number): Buffer {
  const streamAt = BODY.findIndex((byte) => byte < 0x80) + 1;
  const blocks = Buffer.from('000000ffff'.repeat(count), 'hex');
  return frame(1, Buffer.concat([BODY.subarray(0, streamAt), blocks, BODY.subarray(streamAt)]));
}

test.each([
  ['deflated', compressed(OBJECT)],
  ['flushed', afterEmptyBlocks(2)],
  ['stored', frame(0, OBJECT)],
])('a %s object is read like a plain one', (_, value) => {
  expect(metadataOf(value)).toMatchObject(FIELDS);
  expect(objectFacts(value)).toEqual(objectFacts(OBJECT));
  expect(isOpaque(value)).toBe(false);
  expect(rootOf(KEY, value)).toEqual(Buffer.from('/custom/'));
  expect(isSecret({ key: KEY, value })).toBe(true);
});

test.each([
  ['an unknown algorithm', frame(2, OBJECT)],
  ['a wrong checksum', compressed(OBJECT).fill(0, 5, 9)],
  ['no body', Buffer.from('\0k8s\x01')],
  ['more bytes than it declares', compressed(OBJECT, 10)],
  ['fewer bytes than it declares', compressed(OBJECT, OBJECT.length + 1)],
  ['a truncated stream', frame(1, BODY.subarray(0, -4))],
  ['a stream much longer than its object', afterEmptyBlocks(2000)],
  ['a size of a terabyte', frame(1, Buffer.from('8080808080200300', 'hex'))],
  ['another frame in it', compressed(compressed(OBJECT))],
])('a frame with %s is opaque', (_, value) => {
  expect(metadataOf(value)).toBeUndefined();
  expect(objectFacts(value)?.opaque).toBe('Compressed by the API server');
  expect(isOpaque(value)).toBe(true);
  expect(rootOf(KEY, value)).toEqual(Buffer.from('/custom/'));
});

test("the server's main thread does not inflate a large object", () => {
  const value = compressed(storedObject({ ...FIELDS, rest: field(2, Buffer.alloc(300_000)) }));
  expect(quickMetadataOf(value)).toBeUndefined();
  expect(metadataOf(value)).toMatchObject(FIELDS);
});
