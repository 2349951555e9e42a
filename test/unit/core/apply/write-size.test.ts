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

test('a txn that reads a range at a past revision counts as a large write, even if the range is empty now', () => {
  expect(isLarge({ requestRange: { key: a, rangeEnd: b, limit: 1, revision: 1 } }, PUT)).toBe(true);
  expect(isLarge({ requestTxn: { failure: [{ requestRange: { key: a, rangeEnd: b, revision: 1 } }] } }, PUT)).toBe(
    true,
  );
  expect(isLarge({ requestRange: { key: a, rangeEnd: b, limit: 1 } }, PUT)).toBe(false);
  expect(isLarge({ requestRange: { key: a, revision: 1 } }, PUT)).toBe(false);
});
