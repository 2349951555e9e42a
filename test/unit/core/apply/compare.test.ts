/** The cases that test/conformance/api/txn-compare.test.ts cannot set up or observe through the API. */
import { expect, test } from 'vitest';
import { RangeComparison } from '#core/apply/compare.ts';
import { concatBytes } from '#core/base/bytes.ts';
import { encodeKeyValue, type KeyValueInit } from '#core/gen/mvccpb.ts';
import { CompareResult, CompareTarget, decodeCompare, encodeCompare, type CompareInit } from '#core/gen/rpc.ts';
import { BYTES_PER_UNIT } from '#core/mvcc/visitors.ts';

const { EQUAL, GREATER, LESS } = CompareResult;
const { CREATE, LEASE, MOD, VERSION } = CompareTarget;

/** A visitor sees the KeyValue in place, amid those of other keys. */
function compared(compare: CompareInit, kv: KeyValueInit): RangeComparison {
  const comparison = new RangeComparison(decodeCompare(encodeCompare(compare)));
  const [own, other] = [
    encodeKeyValue(kv),
    encodeKeyValue({ version: 9, createRevision: 9, modRevision: 9, lease: 9n }),
  ];
  comparison.take(concatBytes(other, own, other), other.length, other.length + own.length);
  return comparison;
}

test.each<[string, CompareInit, KeyValueInit]>([
  ['versions 2^32 apart', { target: VERSION, result: GREATER, version: 10 }, { version: 2 ** 32 + 10 }],
  ['creations 2^32 apart', { target: CREATE, result: GREATER, createRevision: 10 }, { createRevision: 2 ** 32 + 10 }],
  ['changes 2^32 apart', { target: MOD, result: GREATER, modRevision: 10 }, { modRevision: 2 ** 32 + 10 }],
  ['a negative lease ID as signed', { target: LEASE, result: LESS, lease: 1n }, { lease: -1n }],
  ['an unknown target as equal', { target: 9, result: EQUAL }, { version: 1 }],
])('a txn compares %s', (_, compare, kv) => {
  expect(compared(compare, kv).holds).toBe(true);
});

test('a comparison counts the bytes that it reads as work, so that a long one yields', () => {
  expect(compared({}, { value: new Uint8Array(100 * BYTES_PER_UNIT) }).units).toBeGreaterThan(100);
});
