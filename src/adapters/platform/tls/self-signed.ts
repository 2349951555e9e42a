/** Self-signed certificates for --auto-tls and --peer-auto-tls. They provide encryption but no authentication. */
import { X509Certificate, webcrypto } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { isIP } from 'node:net';
import { withoutZone } from '#core/base/ip-address.ts';
import type { KeyPairFiles, SelfSigned } from '#core/ports/tls-settings.ts';
import { readCertificates, readPrivateKey } from '../../x509/pem.ts';

const YEAR_MS = 365 * 24 * 3600 * 1000;
const DIR_MODE = 0o700;
const KEY_MODE = 0o600;
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

export interface SelfSignedResult {
  /** False if a valid certificate from an earlier start was reused. */
  readonly isNew: boolean;
  readonly validTo: Date;
}

/**
 * Makes sure that `files` holds a certificate and its key. A pair that has expired, or that a crash left empty,
 * truncated or mismatched, is replaced. That is safe because peers and clients do not verify it.
 */
export async function ensureSelfSigned(files: KeyPairFiles, wanted: SelfSigned, now: Date): Promise<SelfSignedResult> {
  const { certificate, key } = files;
  if (existsSync(certificate.path) && existsSync(key.path)) {
    const validTo = expiryOf(readFileSync(certificate.path), readFileSync(key.path));
    if (validTo !== undefined && validTo > now) return { isNew: false, validTo };
  }
  const validTo = new Date(now.getTime() + wanted.validityYears * YEAR_MS);
  const made = await makeSelfSigned(wanted, now, validTo);
  mkdirSync(dirname(certificate.path), { recursive: true, mode: DIR_MODE });
  writeFileSync(key.path, made.key, { mode: KEY_MODE });
  writeFileSync(certificate.path, made.certificate);
  return { isNew: true, validTo };
}

/** undefined: the two are not a usable pair. */
function expiryOf(certificatePem: Buffer, keyPem: Buffer): Date | undefined {
  try {
    const certificate = new X509Certificate(readCertificates(certificatePem)[0]);
    return certificate.checkPrivateKey(readPrivateKey(keyPem)) ? certificate.validToDate : undefined;
  } catch {
    return undefined;
  }
}

async function makeSelfSigned(
  { hosts, isForDialing }: SelfSigned,
  notBefore: Date,
  notAfter: Date,
): Promise<{ certificate: string; key: string }> {
  const { x509 } = await import('./x509.ts');
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const usages = x509.KeyUsageFlags;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: 'O=etcd',
    notBefore,
    notAfter,
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(usages.digitalSignature | usages.keyEncipherment | usages.keyCertSign, true),
      new x509.ExtendedKeyUsageExtension(isForDialing ? [serverAuth, clientAuth] : [serverAuth]),
      new x509.SubjectAlternativeNameExtension(
        [...new Set(hosts.map(withoutZone))].map((value) => ({
          type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const),
          value,
        })),
      ),
    ],
  });
  const pkcs8 = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return {
    certificate: `${certificate.toString('pem')}\n`,
    key: x509.PemConverter.encode(pkcs8, 'PRIVATE KEY'),
  };
}
