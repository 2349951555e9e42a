/**
 * Tells a client why its certificate was refused. OpenSSL sends alerts for what it finds wrong itself, but Node lets every certificate
 * through the handshake and judges afterwards: the client would read of an EOF where etcd's says `remote error: tls: bad certificate`.
 * So the alert is made here: in TLS 1.3 the first record that the server encrypts after the handshake. In TLS 1.2 there is none.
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
/** As Go chooses them; all else is a bad certificate. */
const ALERTS: readonly (readonly [text: string, alert: number])[] = [
  ['signed by unknown authority', UNKNOWN_CA],
  ['has expired', CERTIFICATE_EXPIRED],
];

/** From the name of a suite of TLS 1.3 to what it consists of. */
const SUITES = {
  TLS_AES_128_GCM_SHA256: { cipher: 'aes-128-gcm', hash: 'sha256', keyBytes: 16 },
  TLS_AES_256_GCM_SHA384: { cipher: 'aes-256-gcm', hash: 'sha384', keyBytes: 32 },
  TLS_CHACHA20_POLY1305_SHA256: { cipher: 'chacha20-poly1305', hash: 'sha256', keyBytes: 32 },
} as const;

const secrets = new WeakMap<TLSSocket, Buffer>();

/** For each line that the handshakes of a server give to a `keylog` listener. */
export function rememberSecret(line: Buffer, socket: TLSSocket): void {
  const text = line.toString('latin1').trimEnd();
  if (text.startsWith(SECRET)) secrets.set(socket, Buffer.from(text.slice(text.lastIndexOf(' ') + 1), 'hex'));
}

/** Ends a connection on which nothing was sent yet. `raw` is the one below it, without which there is no alert. */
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
  // The record's number, which is 0 here, would be added.
  const iv = expandLabel(hash, secret, 'iv', IV_BYTES);
  // Fatal, what it is, and the type of the record, which is hidden.
  const content = Buffer.of(2, alert, 0x15);
  const header = Buffer.of(0x17, 3, 3, 0, content.length + TAG_BYTES);
  // The types know one cipher at a time.
  const encryption = createCipheriv(cipher as 'aes-128-gcm', key, iv, { authTagLength: TAG_BYTES });
  encryption.setAAD(header);
  return Buffer.concat([header, encryption.update(content), encryption.final(), encryption.getAuthTag()]);
}

/** HKDF-Expand-Label of RFC 8446, for what one block holds. */
function expandLabel(hash: string, secret: Buffer, label: string, bytes: number): Buffer {
  const name = Buffer.from(`tls13 ${label}`);
  const info = Buffer.concat([Buffer.of(0, bytes, name.length), name, Buffer.of(0, 1)]);
  return createHmac(hash, secret).update(info).digest().subarray(0, bytes);
}
