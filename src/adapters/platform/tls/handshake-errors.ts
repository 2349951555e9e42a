/**
 * Translates handshake failures into messages that an operator can act on, using Go's wording where etcd has the same
 * error.
 */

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

export function handshakeError(error: Error): string {
  const { code, reason } = error as { readonly code?: unknown; readonly reason?: unknown };
  if (code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE') return "tls: client didn't provide a certificate";
  if (code === 'ECONNRESET') return 'EOF';
  if (typeof reason !== 'string') return error.message;
  const alert = ALERT.exec(reason)?.[1];
  return alert === undefined ? `tls: ${reason}` : `remote error: tls: ${ALERTS[alert] ?? alert}`;
}
