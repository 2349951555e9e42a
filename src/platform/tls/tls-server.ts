/** Listens, shakes hands, verifies who connects, and hands on the connections that stood all of it. */
import { constants } from 'node:crypto';
import net, { type Socket } from 'node:net';
import tls, { type TLSSocket } from 'node:tls';
import { remoteOf } from '../../base/ip-address.ts';
import type { FileBacked } from './file-backed.ts';
import type { TlsCredentials } from './credentials.ts';
import { handshakeError } from './handshake-errors.ts';
import { HandshakeGate } from './handshake-gate.ts';
import { endRefused, rememberSecret } from './client-rejection.ts';
import { needsFallbackVerification, isIssuedByCa } from './fallback-verification.ts';

export interface TlsServerOptions {
  readonly credentials: FileBacked<TlsCredentials>;
  readonly requiresCertificate: boolean;
  /** For the first message of a client to come, and for the handshake from there on. */
  readonly handshakeTimeoutMs: number;
  /** Which of the protocols that a client offers is taken; undefined: none, and the handshake fails. Without: none is named. */
  readonly chooseProtocol?: ((offered: readonly string[]) => string | undefined) | undefined;
  /** Resolves with why the connection is refused although its handshake succeeded, or undefined. */
  readonly whyRefused: (socket: TLSSocket) => Promise<string | undefined>;
  readonly onSecure: (socket: TLSSocket) => void;
  /** `socket` undefined: before its handshake began. */
  readonly onRejected: (socket: TLSSocket | undefined, remote: string, error: string) => void;
}

/** The server is still to be told to listen. */
export function createTlsServer(options: TlsServerOptions): net.Server {
  const { credentials, requiresCertificate, handshakeTimeoutMs, chooseProtocol, onRejected } = options;
  // Who resumes a session shows no certificate: one that has expired, or was replaced, would go on letting its owner in.
  const secureOptions = requiresCertificate ? constants.SSL_OP_NO_TICKET : 0;
  let inUse = credentials.lastGood;
  const shaking = tls.createServer({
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
  trustEveryCa(shaking);
  const gate = new HandshakeGate({
    waitMs: handshakeTimeoutMs,
    begin: (socket) => {
      const current = credentials.lastGood;
      if (current !== inUse) {
        inUse = current;
        shaking.setSecureContext({ ...current, secureOptions });
        trustEveryCa(shaking);
      }
      shaking.emit('connection', socket);
    },
    onDropped: (socket, reason) => onRejected(undefined, remoteOf(socket), reason),
  });
  const over = (socket: TLSSocket): void => {
    const raw = rawOf(socket);
    if (raw !== undefined) gate.over(raw);
  };
  if (requiresCertificate) lateVerdict(shaking);
  shaking.on('secureConnection', (socket) => {
    over(socket);
    if (requiresCertificate && !isVerified(socket, inUse)) {
      const reason = handshakeError(new Error('not verified'), socket);
      onRejected(socket, remoteOf(socket), reason);
      endRefused(socket, rawOf(socket), reason);
      return;
    }
    void admit(socket, options);
  });
  shaking.on('tlsClientError', (error, socket) => {
    over(socket);
    onRejected(socket, remoteOf(rawOf(socket) ?? socket), handshakeError(error, socket));
  });
  return net.createServer({ noDelay: true }, (socket) => {
    // A socket remembers who is at its other end once it was asked, even when it is closed.
    void socket.remoteAddress;
    gate.accept(socket);
  });
}

/**
 * Has each certificate in the file of authorities count as one, also where another one signed it. A server of Node's leaves out the
 * option `allowPartialTrustChain`, which says so, whenever it makes its context. That is in a private field: without it, only those
 * that signed themselves vouch for anybody.
 */
function trustEveryCa(server: tls.Server): void {
  const { _sharedCreds: shared } = server as unknown as {
    readonly _sharedCreds?: { readonly context?: { readonly setAllowPartialTrustChain?: () => void } };
  };
  shared?.context?.setAllowPartialTrustChain?.();
}

/**
 * Has the server hand on connections whose certificate was refused, for isVerified to decide. Asking for less from the start would
 * let those without a certificate through the handshake, and they would not be told what they lack. The event is the first that has
 * the socket; the field is private, and without it those of isVerified are refused with the others.
 */
function lateVerdict(server: tls.Server): void {
  server.on('keylog', (line, socket) => {
    rememberSecret(line, socket);
    (socket as unknown as { _rejectUnauthorized: boolean })._rejectUnauthorized = false;
  });
}

/** Marks those as authorized that only OpenSSL refuses. */
function isVerified(socket: TLSSocket, { ca }: TlsCredentials): boolean {
  if (socket.authorized) return true;
  // A string, whatever the types say.
  const reason: unknown = socket.authorizationError;
  const certificate = needsFallbackVerification(reason) ? socket.getPeerX509Certificate() : undefined;
  if (certificate === undefined || !isIssuedByCa(certificate, ca ?? [], 'client')) return false;
  socket.authorized = true;
  return true;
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

/** `_parent` is private: without it, a handshake counts as one under way for longer than it is, and who is refused is not told why. */
function rawOf(socket: TLSSocket): Socket | undefined {
  return (socket as unknown as { readonly _parent?: Socket })._parent;
}
