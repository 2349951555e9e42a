/** The checks that come before every handler, in etcd's order (etcd-behaviour §4): learner, client-api-version, hasleader. */

import { diskStalled, etcdError } from '#core/base/etcd-error.ts';
import { fromBinaryString } from '#core/base/bytes.ts';
import { utf8IsValid } from '#core/base/utf8.ts';
import { HealthService, LeaseService, MaintenanceService } from '#core/gen/services.ts';
import type { CallEnvironment } from './call-environment.ts';
import type { Method } from './service-registry.ts';
import type { RpcMetadata } from './transport.ts';

/** What a member with a stalled disk still serves. Renewals need no disk, and a client with one endpoint would lose its leases. */
export const SERVED_WHILE_STALLED: ReadonlySet<string> = new Set([
  LeaseService.methods.LeaseKeepAlive.path,
  MaintenanceService.methods.Status.path,
  MaintenanceService.methods.MoveLeader.path,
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
  if (env.member.isUnavailable?.() === true && !SERVED_WHILE_STALLED.has(method.path)) throw diskStalled();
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
    if (text.charCodeAt(i) > 0x7f) return utf8IsValid(fromBinaryString(text));
  }
  return true;
}
