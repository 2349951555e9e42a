import { expect, test } from 'vitest';
import { LARGE_WRITE_KEYS, isLargeWrite } from '#core/apply/write-size.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { decodeTxnRequest, encodeTxnRequest, type RequestOpInit } from '#core/gen/rpc.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';

const [a, b] = [utf8Encode('a'), utf8Encode('b')];
const PUT: RequestOpInit = { requestPut: { key: b } };

function isLarge(...success: RequestOpInit[]): boolean {
  const request = decodeTxnRequest(encodeTxnRequest({ success }));
  return isLargeWrite(new MvccStore(new WriteBuffer(new MemoryBackend())), { kind: 'txn', request }, LARGE_WRITE_KEYS);
}

test('a writing txn counts as a large write if it reads a key range, but not a single key, at a past revision, even on an empty store', () => {
  expect(isLarge({ requestRange: { key: a, rangeEnd: b, limit: 1, revision: 1 } }, PUT)).toBe(true);
  expect(isLarge({ requestTxn: { failure: [{ requestRange: { key: a, rangeEnd: b, revision: 1 } }] } }, PUT)).toBe(
    true,
  );
  expect(isLarge({ requestRange: { key: a, rangeEnd: b, limit: 1 } }, PUT)).toBe(false);
  expect(isLarge({ requestRange: { key: a, revision: 1 } }, PUT)).toBe(false);
});
