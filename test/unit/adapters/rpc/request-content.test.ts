import { expect, test } from 'vitest';
import {
  encodeDeleteRangeRequest,
  encodeLeaseGrantRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
} from '#core/gen/rpc.ts';
import { requestContent } from '#adapters/rpc/request-content.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);

test('formats all fields of a KV request for the log, but only the size of values', () => {
  const put = encodePutRequest({ key: bytes('fo"ö'), value: bytes('secret'), lease: 5n, prevKv: true });
  expect(requestContent('/etcdserverpb.KV/Put', put)).toBe('key:"fo\\"\\303\\266" value_size:6 lease:5 prev_kv:true');
  const range = encodeRangeRequest({ key: bytes('a'), rangeEnd: Buffer.of(0), limit: 3, sortOrder: 2, sortTarget: 3 });
  expect(requestContent('/etcdserverpb.KV/Range', range)).toBe(
    'key:"a" range_end:"\\000" limit:3 sort_order:DESCEND sort_target:MOD',
  );
  const erase = encodeDeleteRangeRequest({ key: bytes('a') });
  expect(requestContent('/etcdserverpb.KV/DeleteRange', erase)).toBe('key:"a"');
  const txn = encodeTxnRequest({
    compare: [{ key: bytes('k'), target: 3, result: 1, value: bytes('secret') }],
    success: [{ requestPut: { key: bytes('k'), value: bytes('secret') } }, { requestRange: { key: bytes('k') } }],
  });
  expect(requestContent('/etcdserverpb.KV/Txn', txn)).toBe(
    'compare:<result:GREATER target:VALUE key:"k" value_size:6> success:<request_put:<key:"k" value_size:6>> success:<request_range:<key:"k">>',
  );
});

test('truncates long keys and large txns', () => {
  const put = encodePutRequest({ key: Buffer.alloc(1_000_000, 'k') });
  expect(requestContent('/etcdserverpb.KV/Put', put)).toMatch(/^key:"k{128}"\.\.\. value_size:0$/);
  const success = Array.from({ length: 2000 }, () => ({ requestRange: { key: bytes('key') } }));
  expect(requestContent('/etcdserverpb.KV/Txn', encodeTxnRequest({ success }))).toHaveLength(8 * 1024 + 3);
});

test('formats nothing for other services, whose requests may hold secrets', () => {
  expect(requestContent('/etcdserverpb.Lease/LeaseGrant', encodeLeaseGrantRequest({ TTL: 5 }))).toBe('');
});
