/** grpc-js sends an IP address as the TLS server name, which Node refuses. */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';

/** The same credentials, but without a server name for an address. Node still checks the certificate against the address. */
export function allowingAddresses(credentials: ChannelCredentials): ChannelCredentials {
  const derived = Object.create(credentials) as ChannelCredentials;
  derived._createSecureConnector = (...args) => {
    const connector = credentials._createSecureConnector(...args);
    const { connectionOptions: options } = connector as { connectionOptions?: ConnectionOptions };
    if (options?.servername !== undefined && isIP(options.servername) !== 0) {
      options.host = options.servername;
      options.servername = '';
    }
    return connector;
  };
  return derived;
}
