/** What gRPC clients of ours show and trust. */
import { createSecureContext, DEFAULT_CIPHERS } from 'node:tls';
import { credentials, type ChannelCredentials } from '@grpc/grpc-js';
import { allowingWeakKeys } from '../base/tls-ciphers.ts';

export interface ClientFiles {
  /** null: those that the system trusts. */
  readonly roots: Buffer | null;
  readonly key: Buffer | null;
  readonly cert: Buffer | null;
  readonly skipVerify: boolean;
}

/** As in Go, each certificate of `roots` vouches for what it has signed, also where another authority has signed it itself. */
export function channelCredentials({ roots, key, cert, skipVerify }: ClientFiles): ChannelCredentials {
  const verify = { rejectUnauthorized: !skipVerify };
  const trusted = roots === null ? {} : { ca: roots, allowPartialTrustChain: true };
  const own = { ...(key !== null && { key }), ...(cert !== null && { cert }) };
  return credentials.createFromSecureContext(
    createSecureContext({ ...trusted, ...own, ciphers: allowingWeakKeys(DEFAULT_CIPHERS) }),
    verify,
  );
}
