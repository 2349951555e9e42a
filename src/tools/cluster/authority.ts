/** A CA that issues and renews certificates. Keys and certificates go in and out as PEM. */
import { createPublicKey, generateKeyPairSync, randomBytes, webcrypto, X509Certificate } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { DAY_MS, HOUR_MS } from '#core/base/human-duration.ts';
import { messageOf } from '#core/base/thrown.ts';
import { x509 } from '#adapters/platform/tls/x509.ts';
import { pemCertificates, privateKeyText, readPrivateKey } from '#adapters/x509/pem.ts';

export const YEAR_MS: number = 365 * DAY_MS;
const CA_VALIDITY_MS = 10 * YEAR_MS;
/** A new certificate is also valid on a machine whose clock is this far behind. */
const BACKDATE_MS = HOUR_MS;
const CURVES: Readonly<Record<string, string>> = { prime256v1: 'P-256', secp384r1: 'P-384', secp521r1: 'P-521' };
const AUTHORITY_KEY_IDENTIFIER = '2.5.29.35';

export interface Subject {
  readonly commonName: string;
  /** Host names and IP addresses. */
  readonly hosts: readonly string[];
  readonly usages: readonly ('server' | 'client')[];
}

export function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKeyText(privateKey);
}

export function certificatesIn(pem: string): X509Certificate[] {
  return pemCertificates(pem).map((text) => new X509Certificate(text));
}

/** A CA's file may also hold its key, which must not go where the certificates go. */
export function onlyCertificates(pem: string): string {
  return certificatesIn(pem).join('');
}

/** The host names and IP addresses of the certificates in `pem`. */
export function hostsOf(pem: string): string[] {
  return certificatesIn(pem)
    .flatMap((each) => new x509.X509Certificate(each.toString()).getExtensions(x509.SubjectAlternativeNameExtension))
    .flatMap(({ names }) => names.items.filter(({ type }) => type === 'dns' || type === 'ip'))
    .map(({ value }) => value);
}

export class Authority {
  readonly certificate: X509Certificate;
  readonly #key: KeyObject;

  /** Signs with the certificate in `bundle` that belongs to `key`. Throws if there is none. */
  constructor(bundle: string, key: string) {
    this.#key = privateKeyOf(key);
    const certificate = certificatesIn(bundle).find((each) => each.checkPrivateKey(this.#key));
    if (certificate === undefined) throw new Error("the CA's key belongs to none of the CA certificates");
    if (!certificate.ca) throw new Error(`the certificate of ${certificate.subject} is not that of a CA`);
    this.certificate = certificate;
  }

  static async create(name: string, key: string): Promise<Authority> {
    const publicKey = publicKeyOf(key);
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: newSerial(),
      subject: [{ CN: [name] }],
      issuer: [{ CN: [name] }],
      notBefore: new Date(Date.now() - BACKDATE_MS),
      notAfter: new Date(Date.now() + CA_VALIDITY_MS),
      publicKey,
      ...(await signer(privateKeyOf(key))),
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        await x509.SubjectKeyIdentifierExtension.create(publicKey),
      ],
    });
    return new Authority(certificate.toString('pem'), key);
  }

  /** A certificate for the private key `key`. */
  issue({ commonName, hosts, usages }: Subject, key: string, validityMs: number = YEAR_MS): Promise<string> {
    const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
    const names = generalNames(hosts);
    const extensions = [
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(usages.map((usage) => (usage === 'server' ? serverAuth : clientAuth))),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ];
    const subjectName = new x509.Name([{ CN: [commonName] }]);
    return this.#sign({ subjectName, publicKey: publicKeyOf(key), extensions, notBefore: new Date() }, validityMs);
  }

  /**
   * Keeps the key, the names and the usages, so that only one file changes. It also keeps the start of the validity: a
   * renewal under a clock that is wrongly ahead must stay valid when the clock is corrected.
   */
  renew(certificate: string, moreHosts: readonly string[] = []): Promise<string> {
    const old = new x509.X509Certificate(certificate);
    if (moreHosts.length === 0) return this.#sign(old, YEAR_MS);
    const kept = old.getExtension(x509.SubjectAlternativeNameExtension)?.names.toJSON() ?? [];
    const names = new x509.SubjectAlternativeNameExtension([...kept, ...generalNames(moreHosts)]);
    const extensions = [...old.extensions.filter(({ type }) => type !== names.type), names];
    const { subjectName, publicKey, notBefore } = old;
    return this.#sign({ subjectName, publicKey, notBefore, extensions }, YEAR_MS);
  }

  async #sign(
    template: Pick<x509.X509Certificate, 'subjectName' | 'publicKey' | 'extensions' | 'notBefore'>,
    validityMs: number,
  ): Promise<string> {
    const issuer = new x509.X509Certificate(this.certificate.toString());
    const keyId = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: newSerial(),
      subject: template.subjectName,
      issuer: issuer.subjectName,
      notBefore: new Date(Math.min(template.notBefore.getTime(), Date.now() - BACKDATE_MS)),
      notAfter: new Date(Date.now() + validityMs),
      publicKey: template.publicKey,
      ...(await signer(this.#key)),
      extensions: [
        ...template.extensions.filter(({ type }) => type !== AUTHORITY_KEY_IDENTIFIER),
        ...(keyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(keyId)]),
      ],
    });
    return `${certificate.toString('pem')}\n`;
  }
}

function generalNames(hosts: readonly string[]): { type: 'dns' | 'ip'; value: string }[] {
  return [...new Set(hosts)].map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }));
}

export function isSameKey(a: string, b: string): boolean {
  return privateKeyOf(a).equals(privateKeyOf(b));
}

function privateKeyOf(pem: string): KeyObject {
  try {
    return readPrivateKey(pem);
  } catch (error) {
    throw new Error(`cannot use a key file: ${messageOf(error)}`, { cause: error });
  }
}

function publicKeyOf(privateKey: string): x509.PublicKey {
  const der = createPublicKey(privateKeyOf(privateKey)).export({ type: 'spki', format: 'der' });
  return new x509.PublicKey(new Uint8Array(der));
}

async function signer(
  key: KeyObject,
): Promise<{ signingKey: webcrypto.CryptoKey; signingAlgorithm: { name: string } }> {
  const signingAlgorithm = algorithmOf(key);
  const der = key.export({ type: 'pkcs8', format: 'der' });
  const signingKey = await webcrypto.subtle.importKey('pkcs8', der, signingAlgorithm, false, ['sign']);
  return { signingKey, signingAlgorithm };
}

function algorithmOf(key: KeyObject): { name: string; hash?: string; namedCurve?: string } {
  if (key.asymmetricKeyType === 'rsa') return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
  if (key.asymmetricKeyType === 'ed25519') return { name: 'Ed25519' };
  const namedCurve = CURVES[key.asymmetricKeyDetails?.namedCurve ?? ''];
  if (namedCurve === undefined) throw new Error("the CA's key must be RSA, Ed25519, or ECDSA on a NIST curve");
  return { name: 'ECDSA', hash: 'SHA-256', namedCurve };
}

/** Positive, and without a leading zero. */
function newSerial(): string {
  return `5${randomBytes(16).toString('hex').slice(1)}`;
}
