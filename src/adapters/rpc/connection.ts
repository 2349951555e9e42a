/** Interfaces between listeners and servers, and the identity of a connection's peer. */

import type { Server, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { plainAddress, remoteOf } from '#core/base/ip-address.ts';
import type { Peer } from './transport.ts';

/**
 * Takes ownership of accepted connections. Bytes that the client has already sent are still readable from the socket.
 */
export interface ConnectionSink {
  accept(socket: Socket): void;
}

/** TLS for listeners: performs the handshake and verifies the client. */
export interface ListenerTls {
  /**
   * Returns a server that is not listening yet. `chooseProtocol` picks one of the client's ALPN protocols; undefined
   * aborts the handshake.
   */
  createServer(options: {
    readonly chooseProtocol: (offered: readonly string[]) => string | undefined;
    /** Called for each connection that fails or times out before onSecure. The reason is already logged. */
    readonly onRejected?: () => void;
    readonly onSecure: (socket: TLSSocket) => void;
  }): Server;
}

export function peerOf(socket: Socket): Peer {
  const isTls = socket instanceof TLSSocket;
  const commonName = isTls && socket.authorized ? (last(socket.getPeerCertificate().subject?.CN) ?? '') : undefined;
  const { localAddress: address, localPort: port } = socket;
  const server = address === undefined || port === undefined ? undefined : { address: plainAddress(address), port };
  return { address: remoteOf(socket), connection: Symbol(), isTls, server, commonName };
}

function last(value: string | string[] | undefined): string | undefined {
  return Array.isArray(value) ? value.at(-1) : value;
}
