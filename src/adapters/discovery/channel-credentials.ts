/** TLS credentials for quorate's own gRPC clients. */
import { isIP } from 'node:net';
import { connect, createSecureContext, DEFAULT_CIPHERS, type ConnectionOptions, type SecureContext } from 'node:tls';
import { credentials, type ChannelCredentials } from '@grpc/grpc-js';
import { allowingWeakKeys } from '#core/base/tls-ciphers.ts';
import { pemCertificates, TrustStore } from '../x509/trust-store.ts';
import { verifyServer } from '../x509/verify-socket.ts';

export interface ClientFiles {
  /** CA certificates; null selects the default trust store. */
  readonly roots: Buffer | null;
  readonly key: Buffer | null;
  readonly cert: Buffer | null;
  readonly skipVerify: boolean;
}

export function channelCredentials(files: ClientFiles): ChannelCredentials {
  const verify = { rejectUnauthorized: !files.skipVerify };
  return withOwnHandshake(credentials.createFromSecureContext(clientContext(files), verify), clientTrust(files));
}

/** undefined for the default trust store, which is left to OpenSSL. */
export function clientTrust({ roots }: ClientFiles): TrustStore | undefined {
  return roots === null ? undefined : new TrustStore(pemCertificates(roots));
}

/** As in Go, every certificate in `roots` is a trust anchor, even if it is an intermediate CA. */
export function clientContext({ roots, key, cert }: ClientFiles): SecureContext {
  const trusted = roots === null ? {} : { ca: roots, allowPartialTrustChain: true };
  const own = { ...(key !== null && { key }), ...(cert !== null && { cert }) };
  return createSecureContext({ ...trusted, ...own, ciphers: allowingWeakKeys(DEFAULT_CIPHERS) });
}

/**
 * Performs the handshake for grpc-js, which exposes the socket too late for verifyServer().
 *
 * grpc-js sends the target's host as the TLS server name even if it is an IP address, which RFC 6066 forbids and Node
 * deprecates. It has no option to omit the name. Without one, Node verifies the certificate against `host`, which
 * grpc-js sets to the same address.
 */
function withOwnHandshake(secure: ChannelCredentials, trust: TrustStore | undefined): ChannelCredentials {
  const createConnector = secure._createSecureConnector.bind(secure);
  secure._createSecureConnector = (...args) => {
    const connector = createConnector(...args);
    const { connectionOptions } = connector as unknown as { readonly connectionOptions: ConnectionOptions };
    if (isIP(connectionOptions.servername ?? '') !== 0) delete connectionOptions.servername;
    connector.connect = (raw) =>
      new Promise((resolve, reject) => {
        const socket = connect({ ...connectionOptions, socket: raw }, () => resolve({ socket, secure: true }));
        socket.on('error', reject);
        if (trust !== undefined) verifyServer(socket, trust);
      });
    return connector;
  };
  return secure;
}
