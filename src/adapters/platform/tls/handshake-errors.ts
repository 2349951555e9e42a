/**
 * Translates handshake failures into messages that an operator can act on, using Go's wording where etcd has the same
 * error.
 */
import type { TLSSocket } from 'node:tls';

/** From OpenSSL's verification error codes to messages. */
const VERIFY_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'certificate has expired',
  CERT_NOT_YET_VALID: 'certificate is not yet valid',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'certificate signed by unknown authority',
  SELF_SIGNED_CERT_IN_CHAIN: 'certificate signed by unknown authority',
  UNABLE_TO_GET_ISSUER_CERT: 'certificate signed by unknown authority',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'certificate signed by unknown authority',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'certificate signed by unknown authority',
  INVALID_PURPOSE: 'certificate specifies an incompatible key usage',
};

/** From OpenSSL's names of remote alerts to Go's, where they differ. */
const ALERTS: Readonly<Record<string, string>> = {
  'certificate expired': 'expired certificate',
  'certificate revoked': 'revoked certificate',
  'certificate unknown': 'unknown certificate',
  'unknown ca': 'unknown certificate authority',
  'protocol version': 'protocol version not supported',
  'decode error': 'error decoding message',
  'decrypt error': 'error decrypting message',
  'insufficient security': 'insufficient security level',
};
const ALERT = /^(?:ssl\/tls|sslv3|tlsv1|tlsv13) alert (.+)$/;

/** The dialer rejected the server's certificate because of its names. */
export class CertificateRefusal extends Error {
  override readonly name = 'CertificateRefusal';
}

/** Whether a dial failed because the server's certificate was rejected. */
export function isRefusal(error: Error): boolean {
  const { code } = error as { readonly code?: unknown };
  return error instanceof CertificateRefusal || (typeof code === 'string' && code in VERIFY_ERRORS);
}

export function handshakeError(error: Error, socket: TLSSocket): string {
  // Despite its type, this is a string.
  const verification: unknown = socket.authorizationError;
  if (typeof verification === 'string') {
    return `tls: failed to verify certificate: x509: ${VERIFY_ERRORS[verification] ?? verification}`;
  }
  const { code, reason } = error as { readonly code?: unknown; readonly reason?: unknown };
  if (code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE') return "tls: client didn't provide a certificate";
  if (code === 'ECONNRESET') return 'EOF';
  if (typeof reason !== 'string') return error.message;
  const alert = ALERT.exec(reason)?.[1];
  return alert === undefined ? `tls: ${reason}` : `remote error: tls: ${ALERTS[alert] ?? alert}`;
}
