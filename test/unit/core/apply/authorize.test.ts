import { beforeEach, describe, expect, test } from 'vitest';
import { authorize, authorizeLeaseRead, authorizeLeaseWrite, type LeaseKeys } from '#core/apply/authorize.ts';
import type { AuthInfo } from '#core/auth/auth-info.ts';
import { AuthStore } from '#core/auth/auth-store.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { PermissionType } from '#core/gen/authpb.ts';
import {
  decodePutRequest,
  decodeTxnRequest,
  encodePutRequest,
  encodeTxnRequest,
  type RequestOpInit,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';

const KEY = utf8Encode('own/leased');
const LEASE = 7n;
const keys: LeaseKeys = {
  keysOf: (lease) => (lease === LEASE ? [KEY] : []),
  spanOf: (lease) => (lease === LEASE ? { first: KEY, last: KEY } : undefined),
};

let auth: AuthStore;

/** Logs in, and then changes a role so that the login is stale. */
function loggedInBefore(username: string): AuthInfo {
  const identity = { username, revision: auth.revision };
  auth.addRole(`after ${username}`);
  return identity;
}

beforeEach(() => {
  auth = new AuthStore({ put: () => {}, delete: () => {}, rows: () => [] });
  auth.addUser('root', EMPTY);
  auth.grantRole('root', 'root');
  auth.addRole('role');
  auth.grantPermission('role', { permType: PermissionType.READWRITE, key: KEY, rangeEnd: EMPTY });
  auth.addUser('user', EMPTY);
  auth.grantRole('user', 'role');
  auth.enable();
});

const revocation = { kind: 'leaseRevoke', request: { ID: LEASE } } as const;

describe('a login that predates the last change to users and roles', () => {
  test('still allows root all lease operations, as in etcd since 3.5.10', () => {
    const identity = loggedInBefore('root');
    for (const check of [
      () => authorize(auth, keys, identity, revocation),
      () => authorizeLeaseWrite(auth, keys, identity, LEASE),
      () => authorizeLeaseRead(auth, keys, identity, LEASE),
    ]) {
      expect(check).not.toThrow();
    }
  });

  test('does not allow root to put a key, with or without a lease', () => {
    const identity = loggedInBefore('root');
    for (const lease of [0n, LEASE]) {
      const request = decodePutRequest(encodePutRequest({ key: KEY, lease }));
      expect(() => authorize(auth, keys, identity, { kind: 'put', request })).toThrow('revision of auth store is old');
    }
  });

  test('does not allow a non-root user to revoke a lease that has keys, but allows it for a lease without keys', () => {
    const identity = loggedInBefore('user');
    expect(() => authorize(auth, keys, identity, revocation)).toThrow('revision of auth store is old');
    authorize(auth, keys, identity, { kind: 'leaseRevoke', request: { ID: 8n } });
    authorize(auth, keys, { username: 'user', revision: auth.revision }, revocation);
  });
});

describe('a txn', () => {
  const OTHER = utf8Encode('other');
  const WRITE_ONLY = utf8Encode('write-only');

  function check(init: TxnRequestInit, leased: readonly Uint8Array[] = [KEY, OTHER, WRITE_ONLY]): void {
    auth.grantPermission('role', { permType: PermissionType.WRITE, key: WRITE_ONLY, rangeEnd: EMPTY });
    const attached: LeaseKeys = { keysOf: () => leased, spanOf: () => ({ first: OTHER, last: WRITE_ONLY }) };
    const request = decodeTxnRequest(encodeTxnRequest(init));
    authorize(auth, attached, { username: 'user', revision: auth.revision }, { kind: 'txn', request });
  }

  test.each<[string, RequestOpInit]>([
    ['reads a write-only key', { requestRange: { key: WRITE_ONLY } }],
    ['compares a write-only key', { requestTxn: { compare: [{ key: WRITE_ONLY }] } }],
    ['puts a forbidden key', { requestPut: { key: OTHER } }],
    ['puts a write-only key with prev_kv', { requestPut: { key: WRITE_ONLY, prevKv: true } }],
    ['uses a lease that has a forbidden key', { requestPut: { key: KEY, lease: LEASE } }],
    ['deletes beyond the permitted range', { requestDeleteRange: { key: KEY, rangeEnd: WRITE_ONLY } }],
    ['deletes a write-only key with prev_kv', { requestDeleteRange: { key: WRITE_ONLY, prevKv: true } }],
  ])('is denied if any branch %s', (_, op) => {
    for (const txn of [{ success: [op] }, { failure: [op] }, { success: [{ requestTxn: { failure: [op] } }] }])
      expect(() => check(txn)).toThrow('permission denied');
  });

  test('is allowed if each key is permitted, although the span of its lease is not', () => {
    const success = [{ requestRange: { key: KEY } }, { requestPut: { key: KEY, lease: LEASE, prevKv: true } }];
    const failure = [{ requestDeleteRange: { key: WRITE_ONLY } }];
    expect(() => check({ compare: [{ key: KEY }], success, failure }, [KEY, WRITE_ONLY])).not.toThrow();
  });
});
