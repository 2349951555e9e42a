/** TLS credentials for quorate's own gRPC clients. */
import { connect, createSecureContext, DEFAULT_CIPHERS, type ConnectionOptions, type SecureContext } from 'node:tls';
import { credentials, type ChannelCredentials } from '@grpc/grpc-js';
import { allowingWeakKeys } from '#core/base/tls-ciphers.ts';
import { expectingHost } from '../x509/host-match.ts';
import { pemCertificates, tlsPair } from '../x509/pem.ts';
import { TrustStore } from '../x509/trust-store.ts';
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

/** Only clientTrust() gets the `roots`, because OpenSSL would add them to the chain that it presents. */
export function clientContext({ roots, key, cert }: ClientFiles): SecureContext {
  const trusted = roots === null ? {} : { ca: [] };
  const own = cert === null || key === null ? {} : tlsPair(cert, key);
  return createSecureContext({ ...trusted, ...own, ciphers: allowingWeakKeys(DEFAULT_CIPHERS) });
}

/**
 * Performs the handshake for grpc-js, which exposes the socket too late for verifyServer().
 */
function withOwnHandshake(secure: ChannelCredentials, trust: TrustStore | undefined): ChannelCredentials {
  const createConnector = secure._createSecureConnector.bind(secure);
  secure._createSecureConnector = (...args) => {
    const connector = createConnector(...args);
    const { connectionOptions } = connector as unknown as { readonly connectionOptions: ConnectionOptions };
    const expected = expectingHost(connectionOptions.servername ?? connectionOptions.host ?? '');
    connector.connect = (raw) =>
      new Promise((resolve, reject) => {
        const socket = connect({ ...connectionOptions, ...expected, socket: raw }, () =>
          resolve({ socket, secure: true }),
        );
        socket.on('error', reject);
        if (trust !== undefined) verifyServer(socket, trust);
      });
    return connector;
  };
  return secure;
}
