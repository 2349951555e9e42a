/**
 * Checks a user's permissions for a request (etcd-behaviour §2.12): for log entries when they are applied, and for
 * reads when they are served. Each function throws UserEmpty, AuthOldRevision or PermissionDenied.
 */
import { ROOT, type AuthInfo } from '../auth/auth-info.ts';
import type { AuthStore } from '../auth/auth-store.ts';
import { EMPTY, successor } from '../base/bytes.ts';
import { isEtcdError } from '../base/etcd-error.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';
import { authorizeAuth, isAuthCommand } from './auth-command.ts';
import type { Command } from './command.ts';

/** The keys attached to leases. */
export interface LeaseKeys {
  keysOf(lease: bigint): readonly Uint8Array[];
  /** The smallest and the largest attached key; undefined if there is none. */
  spanOf(lease: bigint): { readonly first: Uint8Array; readonly last: Uint8Array } | undefined;
}

/**
 * Throws if the user lacks permission. Commands that are not listed here are checked before they are proposed, because
 * members of every version apply them regardless of the user.
 */
export function authorize(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, command: Command): void {
  switch (command.kind) {
    case 'range':
      return authorizeRange(auth, user, command.request);
    case 'put':
      return authorizePut(auth, keys, user, command.request);
    case 'deleteRange':
      return authorizeDelete(auth, user, command.request);
    case 'txn':
      return authorizeTxn(auth, keys, user, command.request);
    case 'leaseRevoke':
      return authorizeLeaseWrite(auth, keys, user, command.request.ID);
    default:
      if (isAuthCommand(command)) authorizeAuth(auth, user, command);
  }
}

export function authorizeRange(auth: AuthStore, user: AuthInfo, { key, rangeEnd }: RangeRequest): void {
  auth.checkRead(user, key, rangeEnd);
}

/** Checks both branches, whichever is taken. */
export function authorizeTxn(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, request: TxnRequest): void {
  for (const { key, rangeEnd } of request.compare) auth.checkRead(user, key, rangeEnd);
  for (const op of request.success) authorizeOp(auth, keys, user, op);
  for (const op of request.failure) authorizeOp(auth, keys, user, op);
}

/** Revoking or renewing a lease affects its keys, so it requires write permission for all of them. */
export function authorizeLeaseWrite(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, id: bigint): void {
  if (!isRoot(auth, user)) checkKeys(keys, id, (key, rangeEnd) => auth.checkWrite(user, key, rangeEnd));
}

export function authorizeLeaseRead(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, id: bigint): void {
  if (!isRoot(auth, user)) checkKeys(keys, id, (key, rangeEnd) => auth.checkRead(user, key, rangeEnd));
}

/**
 * etcd lets root do anything with leases, even if users or roles have changed since the request was proposed. A member
 * that rejected such a request would keep keys that the other members delete.
 */
function isRoot(auth: AuthStore, { username }: AuthInfo): boolean {
  return auth.hasRole(username, ROOT);
}

/** A lease may have very many keys. Permission for the whole span from the first to the last saves a check per key. */
function checkKeys(keys: LeaseKeys, lease: bigint, check: (key: Uint8Array, rangeEnd: Uint8Array) => void): void {
  const span = keys.spanOf(lease);
  if (span === undefined) return;
  try {
    check(span.first, successor(span.last));
  } catch (error) {
    if (!isEtcdError(error, 'PermissionDenied')) throw error;
    for (const key of keys.keysOf(lease)) check(key, EMPTY);
  }
}

function authorizeOp(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, op: RequestOp): void {
  if (op.requestRange !== undefined) authorizeRange(auth, user, op.requestRange);
  if (op.requestPut !== undefined) authorizePut(auth, keys, user, op.requestPut);
  if (op.requestDeleteRange !== undefined) authorizeDelete(auth, user, op.requestDeleteRange);
  if (op.requestTxn !== undefined) authorizeTxn(auth, keys, user, op.requestTxn);
}

/** Attaching a key to a lease also requires write permission for the keys that are already attached. */
function authorizePut(auth: AuthStore, keys: LeaseKeys, user: AuthInfo, request: PutRequest): void {
  auth.checkWrite(user, request.key, EMPTY);
  if (request.lease !== 0n) authorizeLeaseWrite(auth, keys, user, request.lease);
  if (request.prevKv) auth.checkRead(user, request.key, EMPTY);
}

function authorizeDelete(auth: AuthStore, user: AuthInfo, { key, rangeEnd, prevKv }: DeleteRangeRequest): void {
  auth.checkWrite(user, key, rangeEnd);
  if (prevKv) auth.checkRead(user, key, rangeEnd);
}
