import { beforeEach, describe, expect, test } from 'vitest';
import { authorize, authorizeLeaseRead, authorizeLeaseWrite, type LeaseKeys } from '#core/apply/authorize.ts';
import type { AuthInfo } from '#core/auth/auth-info.ts';
import { AuthStore } from '#core/auth/auth-store.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { PermissionType } from '#core/gen/authpb.ts';
import { decodePutRequest, encodePutRequest } from '#core/gen/rpc.ts';

const KEY = utf8Encode('own/leased');
const LEASE = 7n;
const keys: LeaseKeys = {
  keysOf: (lease) => (lease === LEASE ? [KEY] : []),
  spanOf: (lease) => (lease === LEASE ? { first: KEY, last: KEY } : undefined),
};

let auth: AuthStore;

/** Logs in before somebody changes a role. */
function loggedInBefore(username: string): AuthInfo {
  const who = { username, revision: auth.revision };
  auth.addRole(`after ${username}`);
  return who;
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

describe('a login from before the last change of users and roles', () => {
  test('lets root do everything with leases, as in etcd since 3.5.10', () => {
    const who = loggedInBefore('root');
    for (const check of [
      () => authorize(auth, keys, who, revocation),
      () => authorizeLeaseWrite(auth, keys, who, LEASE),
      () => authorizeLeaseRead(auth, keys, who, LEASE),
    ]) {
      expect(check).not.toThrow();
    }
  });

  test('lets root write no key, nor attach one to a lease', () => {
    const who = loggedInBefore('root');
    for (const lease of [0n, LEASE]) {
      const request = decodePutRequest(encodePutRequest({ key: KEY, lease }));
      expect(() => authorize(auth, keys, who, { kind: 'put', request })).toThrow('revision of auth store is old');
    }
  });

  test('is too old for anybody else where a lease has keys', () => {
    const who = loggedInBefore('user');
    expect(() => authorize(auth, keys, who, revocation)).toThrow('revision of auth store is old');
    authorize(auth, keys, who, { kind: 'leaseRevoke', request: { ID: 8n } });
    authorize(auth, keys, { username: 'user', revision: auth.revision }, revocation);
  });
});
