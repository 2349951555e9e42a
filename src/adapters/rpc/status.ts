import { AssertionError } from '#core/base/assert.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { WireError } from '#core/base/wire.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';

/** Maps an error thrown by a handler to the call's status. On Unavailable, clients try another endpoint. An error of any other class is a bug. */
export function statusOf(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  if (error instanceof DamagedDataError) return new EtcdError(Code.Unavailable, `etcdserver: ${error.message}`);
  if (error instanceof WireError) {
    return new EtcdError(Code.Internal, `grpc: error unmarshalling request: ${error.message}`);
  }
  return new EtcdError(Code.Internal, error instanceof AssertionError ? 'internal error' : String(error));
}
