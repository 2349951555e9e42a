/**
 * Reads certificates and keys from PEM files as Go does, and so etcd. OpenSSL is stricter: it rejects empty lines in a
 * block, and picks a key's encoding by its label. It therefore gets only blocks that this file has written anew.
 */
import { createPrivateKey, createPublicKey, X509Certificate, type KeyObject } from 'node:crypto';

/** Does not match a block that is commented out. */
const BLOCK = /-----BEGIN (?<!#.*)([\w -]+?)-----((?:[^-]|-(?!----))*)-----END \1-----/g;
const HEADER = /^.*:.*$/gm;
const CERTIFICATE_LABEL = /^(?:TRUSTED |X509 )?CERTIFICATE$/;
const OTHER_FORMATS = 'convert a file in DER, PKCS #12 or UTF-16';

type Content = Uint8Array | string;

export interface PemBlock {
  readonly label: string;
  readonly der: Buffer;
  readonly isEncrypted: boolean;
}

export function pemBlocks(content: Content): PemBlock[] {
  return Array.from(Buffer.from(content).toString('latin1').matchAll(BLOCK), ([, label = '', body = '']) => ({
    label,
    der: Buffer.from(body.replaceAll(HEADER, ''), 'base64'),
    isEncrypted: label.startsWith('ENCRYPTED ') || body.includes('DEK-Info:'),
  }));
}

export function pemText(label: string, der: Buffer): string {
  return `-----BEGIN ${label}-----\n${der.toString('base64').replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}

/** Never pass DER to X509Certificate. It searches its input for PEM first, and so may return a quoted certificate. */
export function certificateFromDer(der: Buffer): X509Certificate {
  return new X509Certificate(pemText('CERTIFICATE', der));
}

/** One text per certificate. Their content is not checked. */
export function pemCertificates(content: Content): string[] {
  return pemBlocks(content)
    .filter(({ label }) => CERTIFICATE_LABEL.test(label))
    .map(({ label, der }) => pemText(label, der));
}

/** As pemCertificates(), but throws if there is none, or if one is damaged. */
export function readCertificates(content: Content): [string, ...string[]] {
  const [first, ...others] = pemCertificates(content);
  if (first === undefined) throw new Error(`it holds no certificate in PEM: ${advice(content)}`);
  const damaged = [first, ...others].findIndex((pem) => firstParsed([() => new X509Certificate(pem)]) === undefined);
  if (damaged !== -1) throw new Error(`its certificate number ${damaged + 1} is damaged: copy the file again`);
  return [first, ...others];
}

/** The first private key, whatever its label. Throws if there is none. */
export function readPrivateKey(content: Content): KeyObject {
  const blocks = pemBlocks(content);
  const key = firstParsed(blocks.flatMap(privateKeyParsers));
  if (key !== undefined) return key;
  if (blocks.some(({ isEncrypted }) => isEncrypted))
    throw new Error('its key is encrypted: remove the passphrase with `openssl pkey`');
  if (blocks.some(({ label }) => label.endsWith('PRIVATE KEY')))
    throw new Error('its key is damaged, or is in none of the formats PKCS #8, PKCS #1 and SEC 1');
  throw new Error(`it holds no private key in PEM: ${advice(content)}`);
}

/** The public key of the first key or certificate, whatever its label. Throws if there is none. */
export function readPublicKey(content: Content): KeyObject {
  const parsers = pemBlocks(content).flatMap((block) => [
    () => createPublicKey({ key: block.der, format: 'der', type: 'spki' }),
    () => createPublicKey({ key: block.der, format: 'der', type: 'pkcs1' }),
    () => certificateFromDer(block.der).publicKey,
    ...privateKeyParsers(block).map((parse) => () => createPublicKey(parse())),
  ]);
  const key = firstParsed(parsers);
  if (key === undefined) throw new Error(`it holds no public key in PEM: ${advice(content)}`);
  return key;
}

/** The options `cert` and `key` of Node's TLS. Throws as readCertificates() and readPrivateKey() do. */
export function tlsPair(cert: Content, key: Content): { cert: string; key: string } {
  return { cert: readCertificates(cert).join(''), key: privateKeyText(readPrivateKey(key)) };
}

export function privateKeyText(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' });
}

function privateKeyParsers({ der }: PemBlock): (() => KeyObject)[] {
  return (['pkcs8', 'pkcs1', 'sec1'] as const).map((type) => () => createPrivateKey({ key: der, format: 'der', type }));
}

function firstParsed<T>(parsers: readonly (() => T)[]): T | undefined {
  for (const parse of parsers) {
    try {
      return parse();
    } catch {
      // The caller reports that no parser has succeeded.
    }
  }
  return undefined;
}

function advice(content: Content): string {
  const labels = new Set(pemBlocks(content).map(({ label }) => label));
  if (labels.size > 0) return `check the path, because the file has only ${[...labels].join(' and ')}`;
  return `check its BEGIN and END lines, or ${OTHER_FORMATS}`;
}
