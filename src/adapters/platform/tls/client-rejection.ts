/**
 * Sends a TLS alert that tells a client why its certificate was rejected.
 *
 * Node checks the certificate only after the handshake, and has no API to send an alert then. The client would see EOF
 * where an etcd client sees `remote error: tls: bad certificate`. For TLS 1.3, this module therefore builds the alert
 * itself, as the first record that the server encrypts after the handshake. TLS 1.2 clients get no alert.
 *
 * This fails closed: it runs only after the decision to reject, and every path destroys the socket (ADR 11).
 */
import { createCipheriv, createHmac } from 'node:crypto';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

const SECRET = 'SERVER_TRAFFIC_SECRET_0 ';
const IV_BYTES = 12;
const TAG_BYTES = 16;

const BAD_CERTIFICATE = 42;
const CERTIFICATE_EXPIRED = 45;
const UNKNOWN_CA = 48;
/** The alerts that Go sends for these errors. Any other error is bad_certificate. */
const ALERTS: readonly (readonly [text: string, alert: number])[] = [
  ['signed by unknown authority', UNKNOWN_CA],
  ['has expired', CERTIFICATE_EXPIRED],
];

/** The parameters of each TLS 1.3 cipher suite. */
const SUITES = {
  TLS_AES_128_GCM_SHA256: { cipher: 'aes-128-gcm', hash: 'sha256', keyBytes: 16 },
  TLS_AES_256_GCM_SHA384: { cipher: 'aes-256-gcm', hash: 'sha384', keyBytes: 32 },
  TLS_CHACHA20_POLY1305_SHA256: { cipher: 'chacha20-poly1305', hash: 'sha256', keyBytes: 32 },
} as const;

const secrets = new WeakMap<TLSSocket, Buffer>();

/**
 * Call for each `keylog` line of a server. Keeps the server traffic secret in memory for as long as the socket exists.
 */
export function rememberSecret(line: Buffer, socket: TLSSocket): void {
  const text = line.toString('latin1').trimEnd();
  if (text.startsWith(SECRET)) secrets.set(socket, Buffer.from(text.slice(text.lastIndexOf(' ') + 1), 'hex'));
}

/**
 * Closes a rejected connection, on which nothing may have been sent since the handshake. Without `raw`, the underlying
 * socket, no alert is sent.
 */
export function endRefused(socket: TLSSocket, raw: Socket | undefined, reason: string): void {
  socket.on('error', () => {});
  const secret = secrets.get(socket);
  const suite = SUITES[socket.getCipher()?.standardName as keyof typeof SUITES];
  if (raw === undefined || secret === undefined || suite === undefined || socket.destroyed) {
    socket.destroy();
    return;
  }
  const alert = ALERTS.find(([text]) => reason.includes(text))?.[1] ?? BAD_CERTIFICATE;
  raw.write(encryptedAlert(suite, secret, alert), () => socket.destroy());
}

function encryptedAlert(
  { cipher, hash, keyBytes }: (typeof SUITES)[keyof typeof SUITES],
  secret: Buffer,
  alert: number,
): Buffer {
  const key = expandLabel(hash, secret, 'key', keyBytes);
  // The nonce is the IV XORed with the record's sequence number, which is 0 here.
  const iv = expandLabel(hash, secret, 'iv', IV_BYTES);
  // Level (fatal), description, and the inner content type (alert).
  const content = Buffer.of(2, alert, 0x15);
  const header = Buffer.of(0x17, 3, 3, 0, content.length + TAG_BYTES);
  // The cast only selects one overload of createCipheriv.
  const encryption = createCipheriv(cipher as 'aes-128-gcm', key, iv, { authTagLength: TAG_BYTES });
  encryption.setAAD(header);
  return Buffer.concat([header, encryption.update(content), encryption.final(), encryption.getAuthTag()]);
}

/** HKDF-Expand-Label of RFC 8446, for outputs of at most one hash block. */
function expandLabel(hash: string, secret: Buffer, label: string, bytes: number): Buffer {
  const name = Buffer.from(`tls13 ${label}`);
  const info = Buffer.concat([Buffer.of(0, bytes, name.length), name, Buffer.of(0, 1)]);
  return createHmac(hash, secret).update(info).digest().subarray(0, bytes);
}
