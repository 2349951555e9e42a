/** Keys and certificates are read as Go reads them, and a file that cannot be used is refused with the cause. */
import { createPublicKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { clientContext } from '#adapters/discovery/channel-credentials.ts';
import { checkTlsFiles } from '#adapters/platform/tls/credentials.ts';
import { pemText, readCertificates, readPrivateKey, readPublicKey } from '#adapters/x509/pem.ts';
import { Authority, newKey } from '#tools/cluster/authority.ts';
import { config } from '../config/run.ts';

const KEYS = {
  rsa: generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey,
  ec: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey,
  ed25519: generateKeyPairSync('ed25519').privateKey,
};
const KEY = newKey();
const CERT = (await Authority.create('ca', KEY)).certificate.toString();

/** Loads the files as a start does. */
function load(files: Record<string, string | Buffer>): Promise<void> {
  const { clientTls } = config(
    '--listen-client-urls=https://localhost:1 --advertise-client-urls=https://localhost:1 --cert-file=cert --key-file=key --trusted-ca-file=ca',
  );
  const contents: typeof files = { cert: CERT, key: KEY, ca: CERT, ...files };
  return checkTlsFiles(clientTls!, (path) => Promise.resolve(Buffer.from(contents[path]!)));
}

describe.each(['PRIVATE KEY', 'RSA PRIVATE KEY', 'EC PRIVATE KEY', 'ED25519 PRIVATE KEY'])('the label %s', (label) => {
  test.each([
    ['rsa', 'pkcs1'],
    ['rsa', 'pkcs8'],
    ['ec', 'sec1'],
    ['ec', 'pkcs8'],
    ['ed25519', 'pkcs8'],
  ] as const)('may hold an %s key in %s', async (kind, type) => {
    const key = pemText(label, KEYS[kind].export({ type, format: 'der' }));
    expect(readPrivateKey(key).equals(KEYS[kind])).toBe(true);
    expect(readPublicKey(key).equals(createPublicKey(KEYS[kind]))).toBe(true);
    await load({ key, cert: (await Authority.create('ca', key)).certificate.toString() });
  });
});

test.each(['spki', 'pkcs1'] as const)('a public key in %s may have any label', (type) => {
  const key = createPublicKey(KEYS.rsa);
  expect(readPublicKey(pemText('ED25519 PUBLIC KEY', key.export({ type, format: 'der' }))).equals(key)).toBe(true);
});

test.each<[string, (pem: string) => string]>([
  ['empty lines', (pem) => pem.replaceAll('\n', '\n\n')],
  ['CRLF and a byte-order mark', (pem) => `\ufeff${pem.replaceAll('\n', '\r\n')}`],
  ['indented lines', (pem) => pem.replaceAll(/^/gm, '  ')],
  ['spaces for line ends', (pem) => pem.replaceAll('\n', ' ')],
  ['a header', (pem) => pem.replace('\n', '\nComment: made-by-hand\n\n')],
  ['text and other blocks before it', (pem) => `subject=é\n${pemText('EC PARAMETERS', Buffer.of(6, 1, 0))}${pem}`],
  ['an unfinished block before it', (pem) => pem.slice(0, 100) + '\n' + pem],
])('a file with %s serves a listener, a client and a CA', async (_, change) => {
  const [cert, key] = [Buffer.from(change(CERT)), Buffer.from(change(KEY))];
  await load({ cert, key, ca: cert });
  clientContext({ cert, key, roots: cert, skipVerify: false });
  expect(readCertificates(cert)).toEqual([CERT]);
  expect(new Authority(change(CERT), change(KEY)).certificate.toString()).toBe(CERT);
});

test('one file may hold the key and the certificate', async () => {
  await expect(load({ cert: KEY + CERT, key: CERT + KEY })).resolves.toBeUndefined();
});

const LOCKED = { format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' } as const;
const withoutLine = (pem: string): string => pem.split('\n').toSpliced(2, 1).join('\n');

test.each<[Record<string, string | Buffer>, RegExp]>([
  [{ key: KEYS.ec.export({ ...LOCKED, type: 'pkcs8' }) }, /--key-file: its key is encrypted: remove the passphrase/],
  [{ key: KEYS.ec.export({ ...LOCKED, type: 'sec1' }) }, /--key-file: its key is encrypted/],
  [{ key: withoutLine(KEY) }, /--key-file: its key is damaged/],
  [{ key: CERT }, /--key-file: it holds no private key in PEM: .* only CERTIFICATE/],
  [{ cert: KEY }, /--cert-file: it holds no certificate in PEM: .* only PRIVATE KEY/],
  [{ cert: new X509Certificate(CERT).raw }, /--cert-file: it holds no certificate in PEM: .* DER/],
  [{ ca: Buffer.from(CERT, 'utf16le') }, /--trusted-ca-file: .* UTF-16/],
  [{ ca: CERT + withoutLine(CERT) }, /--trusted-ca-file: its certificate number 2 is damaged/],
])('an unusable file is refused with the cause (%#)', async (files, cause) => {
  await expect(load(files)).rejects.toThrow(cause);
});
