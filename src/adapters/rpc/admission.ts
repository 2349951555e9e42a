/** The checks that come before every handler, in etcd's order (etcd-behaviour §4): learner, client-api-version, hasleader. */

import { diskStalled, etcdError, walDeleted, type EtcdError } from '#core/base/etcd-error.ts';
import { fromBinaryString } from '#core/base/bytes.ts';
import { utf8Decode } from '#core/base/utf8.ts';
import { AuthService, HealthService, LeaseService, MaintenanceService } from '#core/gen/services.ts';
import type { AdmissionState, CallEnvironment } from './call-environment.ts';
import type { Method } from './service-registry.ts';
import type { RpcMetadata } from './transport.ts';

/** What a member with a stalled disk still serves. Renewals need no disk, and a client with one endpoint would lose its leases. */
const SERVED_WHILE_STALLED: ReadonlySet<string> = new Set([
  LeaseService.methods.LeaseKeepAlive.path,
  MaintenanceService.methods.Status.path,
  MaintenanceService.methods.MoveLeader.path,
  ...Object.values(HealthService.methods).map(({ path }) => path),
]);

/** A member that has left Raft knows no leader to renew leases, but may hold the last copy of the data. */
const SERVED_WITHOUT_WAL: ReadonlySet<string> = new Set([
  AuthService.methods.Authenticate.path,
  MaintenanceService.methods.Snapshot.path,
  MaintenanceService.methods.Status.path,
  ...Object.values(HealthService.methods).map(({ path }) => path),
]);

/** Throws the EtcdError to respond with if the call is not admitted. */
export function admit(
  env: CallEnvironment,
  method: Method,
  metadata: RpcMetadata,
  request: Uint8Array,
  type: 'unary' | 'stream',
): void {
  if (env.member.isLearner() && !method.isServedByLearner(request)) throw etcdError('NotSupportedForLearner');
  const version = metadata.get('client-api-version') ?? 'unknown';
  if (!isUtf8(version)) throw etcdError('InvalidClientAPIVersion');
  env.metrics.clientRequest(type, version);
  if (requiresLeader(metadata) && !env.member.hasLeader()) throw etcdError('NoLeader');
  const refusal = env.member.isUnavailable?.() === true ? refusalOf(env.member, method.path) : undefined;
  if (refusal !== undefined) throw refusal;
}

/** The error with which an unavailable member refuses the method. undefined if it still serves it. */
export function refusalOf(member: AdmissionState, path: string): EtcdError | undefined {
  if (member.isWalDeleted?.() === true) return SERVED_WITHOUT_WAL.has(path) ? undefined : walDeleted();
  return SERVED_WHILE_STALLED.has(path) ? undefined : diskStalled();
}

export function requiresLeader(metadata: RpcMetadata): boolean {
  return metadata.get('hasleader') === 'true';
}

/** Auth token of a call (etcd-behaviour §2.12). */
export function tokenOf(metadata: RpcMetadata): string | undefined {
  const token = metadata.get('token') ?? metadata.get('authorization');
  return token?.startsWith('Bearer ') ? token.slice('Bearer '.length) : token;
}

/** `text` has one char per byte. */
function isUtf8(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) > 0x7f) return utf8Decode(fromBinaryString(text)) !== undefined;
  }
  return true;
}
