/**
 * A TLS listener that performs the handshake, verifies the client, and passes on only the connections that pass every
 * check.
 */
import { constants } from 'node:crypto';
import net, { type Socket } from 'node:net';
import tls, { type TLSSocket } from 'node:tls';
import { remoteOf } from '#core/base/ip-address.ts';
import type { FileBacked } from './file-backed.ts';
import type { TlsCredentials } from './credentials.ts';
import { handshakeError } from './handshake-errors.ts';
import { HandshakeGate } from './handshake-gate.ts';
import { endRefused, rememberSecret } from './client-rejection.ts';
import { whyUnverified } from '../../x509/verify-socket.ts';

export interface TlsServerOptions {
  readonly credentials: FileBacked<TlsCredentials>;
  readonly requiresCertificate: boolean;
  /** Applies once to the wait for the ClientHello, and again to the rest of the handshake. */
  readonly handshakeTimeoutMs: number;
  /**
   * Selects the ALPN protocol. Returning undefined fails the handshake. Without this callback, no protocol is
   * negotiated.
   */
  readonly chooseProtocol?: ((offered: readonly string[]) => string | undefined) | undefined;
  /** Runs after a successful handshake. Resolves to the reason for rejecting the connection, or undefined. */
  readonly whyRefused: (socket: TLSSocket) => Promise<string | undefined>;
  readonly onSecure: (socket: TLSSocket) => void;
  /** `socket` is undefined if the handshake had not begun. */
  readonly onRejected: (socket: TLSSocket | undefined, remote: string, error: string) => void;
}

/** Returns a server that is not listening yet. */
export function createTlsServer(options: TlsServerOptions): net.Server {
  const { credentials, requiresCertificate, handshakeTimeoutMs, chooseProtocol, onRejected } = options;
  // Disable session tickets. A resumed session presents no certificate, so an expired or replaced one would keep
  // granting access.
  const noTickets = requiresCertificate ? constants.SSL_OP_NO_TICKET : 0;
  // Only the first handshake is verified, and a renegotiation may present another certificate. etcd refuses it too.
  const secureOptions = noTickets | constants.SSL_OP_NO_RENEGOTIATION;
  let inUse = credentials.lastGood;
  const tlsServer = tls.createServer({
    ...inUse,
    secureOptions,
    ...(chooseProtocol !== undefined && {
      ALPNCallback: ({ protocols }: { protocols: string[] }) => chooseProtocol(protocols),
    }),
    requestCert: requiresCertificate,
    rejectUnauthorized: requiresCertificate,
    handshakeTimeout: handshakeTimeoutMs,
    noDelay: true,
  });
  presentOnlyOwnChain(tlsServer);
  const gate = new HandshakeGate({
    waitMs: handshakeTimeoutMs,
    begin: (socket) => {
      const current = credentials.lastGood;
      if (current !== inUse) {
        inUse = current;
        tlsServer.setSecureContext({ ...current, secureOptions });
        presentOnlyOwnChain(tlsServer);
      }
      tlsServer.emit('connection', socket);
    },
    onDropped: (socket, reason) => onRejected(undefined, remoteOf(socket), reason),
  });
  const over = (socket: TLSSocket): void => {
    const raw = rawOf(socket);
    if (raw !== undefined) gate.over(raw);
  };
  if (requiresCertificate) deferRejection(tlsServer);
  tlsServer.on('secureConnection', (socket) => {
    over(socket);
    const reason = requiresCertificate ? whyUnverified(socket, inUse.trust, 'client') : undefined;
    socket.authorized = requiresCertificate && reason === undefined;
    if (reason !== undefined) {
      onRejected(socket, remoteOf(socket), reason);
      endRefused(socket, rawOf(socket), reason);
      return;
    }
    void admit(socket, options);
  });
  tlsServer.on('tlsClientError', (error, socket) => {
    over(socket);
    onRejected(socket, remoteOf(rawOf(socket) ?? socket), handshakeError(error));
  });
  return net.createServer({ noDelay: true }, (socket) => {
    // Reading remoteAddress caches it, so that it is still available after the socket has closed.
    // oxlint-disable-next-line no-unused-expressions
    socket.remoteAddress;
    gate.accept(socket);
  });
}

/**
 * Makes every certificate in the CA file a trust anchor, including intermediate CAs. Node's server drops the option
 * `allowPartialTrustChain` whenever it builds its context, so this sets it through a private field. If that field
 * disappears, only self-signed CAs are trusted, which fails closed.
 */
export function trustEveryCa(server: tls.Server): void {
  contextOf(server)?.setAllowPartialTrustChain?.();
}

/**
 * etcd presents the certificate file as it is. OpenSSL adds issuers from its store to a single certificate, and may pick
 * an expired or revoked one. This replaces that store with Node's default, and keeps the CA names by which clients choose
 * their certificate. The TrustStore alone verifies clients.
 */
function presentOnlyOwnChain(server: tls.Server): void {
  contextOf(server)?.addRootCerts?.();
}

interface NativeContext {
  readonly setAllowPartialTrustChain?: () => void;
  readonly addRootCerts?: () => void;
}

function contextOf(server: tls.Server): NativeContext | undefined {
  return (server as unknown as { readonly _sharedCreds?: { readonly context?: NativeContext } })._sharedCreds?.context;
}

/**
 * Defers the rejection of an unverified certificate to the trust store, by clearing a private field of the socket.
 * `keylog` is the first event that exposes the socket. Creating the server with `rejectUnauthorized: false` would
 * instead let clients without a certificate finish the handshake, and they would get no alert.
 *
 * This fails closed (ADR 11). The `secureConnection` handler rejects everything that the trust store does not accept.
 * If Node renames the field, OpenSSL rejects the clients of a private CA.
 */
function deferRejection(server: tls.Server): void {
  server.on('keylog', (line, socket) => {
    rememberSecret(line, socket);
    (socket as unknown as { _rejectUnauthorized: boolean })._rejectUnauthorized = false;
  });
}

async function admit(socket: TLSSocket, { whyRefused, onSecure, onRejected }: TlsServerOptions): Promise<void> {
  const remote = remoteOf(socket);
  const drop = (): void => void socket.destroy();
  socket.on('error', drop);
  const refusal = await whyRefused(socket).catch((error: unknown) => String(error));
  socket.off('error', drop);
  if (socket.destroyed) return;
  if (refusal === undefined) {
    onSecure(socket);
    return;
  }
  onRejected(socket, remote, refusal);
  endRefused(socket, rawOf(socket), refusal);
}

/**
 * The underlying socket, from a private field. Without that field, handshakes count as running for longer and rejected
 * clients get no alert.
 */
function rawOf(socket: TLSSocket): Socket | undefined {
  return (socket as unknown as { readonly _parent?: Socket })._parent;
}
