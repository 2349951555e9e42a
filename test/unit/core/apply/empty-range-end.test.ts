/** A `range_end` that is encoded but empty means a single key, like an absent one. */
import { expect, test } from 'vitest';
import { received } from '#core/apply/proposal.ts';
import { decodePermission } from '#core/gen/authpb.ts';
import * as rpc from '#core/gen/rpc.ts';
import { field } from '../../../support/wire-field.ts';

const hex = (bytes: unknown): string => Buffer.from(bytes as Uint8Array).toString('hex');
const KEY = field(1, 'k');
const PUT = field(2, field(2, KEY, field(2, 'v')));

/** Builds a request around `rangeEnd`, which encodes the field with the given number. */
type Build = (rangeEnd: (number: number) => Uint8Array) => Uint8Array;

test.each<[string, 'deleteRange' | 'txn', Build]>([
  ['a delete', 'deleteRange', (end) => Buffer.concat([KEY, end(2)])],
  ['a compare', 'txn', (end) => Buffer.concat([field(1, field(3, 'k'), end(64)), PUT])],
  ['a range in a txn', 'txn', (end) => Buffer.concat([PUT, field(2, field(1, KEY, end(2)))])],
  ['a delete in the failure branch', 'txn', (end) => Buffer.concat([PUT, field(3, field(3, KEY, end(2)))])],
  ['a delete in a nested txn', 'txn', (end) => field(2, field(4, field(2, field(3, KEY, end(2)))))],
])(
  'an empty range_end in %s is stripped from the log entry, and other requests are logged unchanged',
  (_, kind, build) => {
    const absent = build(() => new Uint8Array());
    const overridden = build((number) => Buffer.concat([field(number, 'z'), field(number)]));
    for (const bytes of [build(field), overridden]) expect(hex(received(kind, bytes).entry)).toBe(hex(absent));
    for (const bytes of [absent, build((number) => field(number, '\0'))])
      expect(received(kind, bytes).entry).toBe(bytes);
  },
);

test.each<[string, (bytes: Uint8Array) => unknown, number]>([
  ['RangeRequest', rpc.decodeRangeRequest, 2],
  ['DeleteRangeRequest', rpc.decodeDeleteRangeRequest, 2],
  ['Compare', rpc.decodeCompare, 64],
  ['WatchCreateRequest', rpc.decodeWatchCreateRequest, 2],
  ['Permission', decodePermission, 3],
  ['AuthRoleRevokePermissionRequest', rpc.decodeAuthRoleRevokePermissionRequest, 3],
])('an empty range_end in %s decodes as if it were absent', (_, decode, number) => {
  expect(decode(field(number, 'z'))).toMatchObject({ rangeEnd: Uint8Array.of(0x7a) });
  expect(decode(field(number))).toEqual(decode(new Uint8Array()));
});
