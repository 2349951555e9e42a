/** TLS credentials for quorate's own gRPC clients. */
import { createSecureContext, DEFAULT_CIPHERS } from 'node:tls';
import { credentials, type ChannelCredentials } from '@grpc/grpc-js';
import { allowingWeakKeys } from '../base/tls-ciphers.ts';

export interface ClientFiles {
  /** CA certificates; null selects the default trust store. */
  readonly roots: Buffer | null;
  readonly key: Buffer | null;
  readonly cert: Buffer | null;
  readonly skipVerify: boolean;
}

/** As in Go, every certificate in `roots` is a trust anchor, even if it is an intermediate CA. */
export function channelCredentials({ roots, key, cert, skipVerify }: ClientFiles): ChannelCredentials {
  const verify = { rejectUnauthorized: !skipVerify };
  const trusted = roots === null ? {} : { ca: roots, allowPartialTrustChain: true };
  const own = { ...(key !== null && { key }), ...(cert !== null && { cert }) };
  return credentials.createFromSecureContext(
    createSecureContext({ ...trusted, ...own, ciphers: allowingWeakKeys(DEFAULT_CIPHERS) }),
    verify,
  );
}
