/** The TLS interface of the peer transport. The implementation reloads renewed certificates transparently. */
import type { Server } from 'node:net';
import type { ConnectionOptions, TLSSocket } from 'node:tls';

export interface PeerTls {
  /** Creates a server that is not listening yet. It performs the handshake and rejects unauthorized clients. */
  createServer(options: { readonly onSecure: (socket: TLSSocket) => void }): Server;
  /** The client certificate and trusted CAs for one dial. */
  dialOptions(): ConnectionOptions;
  /** Called for each failed dial, so that the next one can adapt. */
  dialFailed?(error: Error, target: { readonly host: string; readonly port: number }): void;
}
