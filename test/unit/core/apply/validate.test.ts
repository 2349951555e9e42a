import { expect, it } from 'vitest';
import { validateTxn } from '#core/apply/validate.ts';
import { decodeTxnRequest, encodeTxnRequest, type RequestOpInit } from '#core/gen/rpc.ts';

const del = (key: string, end = ''): RequestOpInit => ({
  requestDeleteRange: { key: Buffer.from(key), rangeEnd: Buffer.from(end) },
});

it('a txn fails with "duplicate key" only for a put inside a bounded deletion; inverted and open-ended deletions cover no key', () => {
  const deletions = [
    del('f', 'h'),
    del('b', 'd'),
    del('c', 'g'),
    del('h', 'i'),
    del('k'),
    del('n', 'l'),
    del('m', '\0'),
  ];
  const isRejected = (key: string): boolean => {
    const success = [{ requestTxn: { failure: deletions } }, { requestPut: { key: Buffer.from(key) } }];
    try {
      validateTxn(decodeTxnRequest(encodeTxnRequest({ success })), 128);
      return false;
    } catch (error) {
      expect(String(error)).toContain('duplicate key');
      return true;
    }
  };
  expect([...'abcdefghijklmn'.split(''), 'k\0'].filter(isRejected).join('')).toBe('bcdefghk');
});
