/** RSA keys of 1,024 to 2,047 bits. etcd accepts them and OpenSSL's default does not; quorate accepts them with a warning. */
import type { X509Certificate } from 'node:crypto';
import type { Logger } from '#core/ports/logger.ts';

const RSA_BITS_RECOMMENDED = 2048;
/** Further certificates are not logged. */
const REPORTED_MAX = 256;

/** Logs each certificate with a weak key once. */
export class WeakKeyLog {
  readonly #logger: Logger;
  /** SHA-256 fingerprints. */
  readonly #reported = new Set<string>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** `source`: the file that holds the certificate, or the address that presented it. */
  check(certificate: X509Certificate, source: string): void {
    const bits = rsaBits(certificate);
    if (bits === undefined || bits >= RSA_BITS_RECOMMENDED) return;
    if (this.#reported.size >= REPORTED_MAX || this.#reported.has(certificate.fingerprint256)) return;
    this.#reported.add(certificate.fingerprint256);
    this.#logger.warn(`certificate has a weak RSA key; reissue it with at least ${RSA_BITS_RECOMMENDED} bits`, {
      subject: certificate.subject,
      bits,
      source,
    });
  }
}

function rsaBits(certificate: X509Certificate): number | undefined {
  try {
    return certificate.publicKey.asymmetricKeyDetails?.modulusLength;
  } catch {
    // A CA file may hold a certificate whose algorithm OpenSSL does not know.
    return undefined;
  }
}
