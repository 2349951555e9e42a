/**
 * Verifies certificates that OpenSSL rejects but Go, and therefore etcd, accepts. There are two kinds:
 *
 * - The subject equals the CA's and there is no authority key identifier. OpenSSL mistakes the certificate for a
 *   self-signed one.
 * - The extended key usage is only `anyExtendedKeyUsage`, or the key usage does not allow signatures. OpenSSL does not
 *   accept either for a client.
 *
 * Node reports only one verification error, which may hide others, so this module verifies the certificate again in
 * full. It fails closed: acceptance needs a valid signature directly from a configured CA, and an unknown algorithm, an
 * unknown critical extension or malformed DER causes rejection (ADR 11).
 */
import { X509Certificate } from 'node:crypto';
import { DerError, DerReader, Tag } from './der-reader.ts';

/** Node's error for the first kind, and for certificates that really are self-signed. */
export const SEEMS_SELF_SIGNED = 'DEPTH_ZERO_SELF_SIGNED_CERT';
/** Node's error for the second kind, and for server-only certificates. */
const SEEMS_MISUSED = 'INVALID_PURPOSE';

/** OIDs of the extended key usages. */
const USAGES = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const;
const ANY_USAGE = '2.5.29.37.0';

/**
 * Allowed signature algorithms, as DER-encoded OIDs in hex: RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and
 * Ed25519.
 */
const SAFE_SIGNATURES: ReadonlySet<string> = new Set([
  '2a864886f70d01010b',
  '2a864886f70d01010c',
  '2a864886f70d01010d',
  '2a8648ce3d040302',
  '2a8648ce3d040303',
  '2a8648ce3d040304',
  '2b6570',
]);
/**
 * Extensions that may be critical: key usage, SANs, basic constraints and extended key usage. Each is either checked or
 * imposes no restriction here.
 */
const KNOWN_EXTENSIONS: ReadonlySet<string> = new Set(['551d0f', '551d11', '551d13', '551d25']);
/** Name constraints are not evaluated here, so a certificate or CA that has them is rejected. */
const NAME_CONSTRAINTS = '551d1e';

/** As OpenSSL's security level 1, which the normal verification uses. */
const RSA_BITS_MIN = 1024;

export function needsFallbackVerification(reason: unknown): boolean {
  return reason === SEEMS_SELF_SIGNED || reason === SEEMS_MISUSED;
}

/** Whether one of the CAs (in PEM) directly issued the certificate, and both are currently valid for this usage. */
export function isIssuedByCa(
  certificate: X509Certificate,
  caPems: readonly string[],
  usage: keyof typeof USAGES,
): boolean {
  if (!isGoodFor(certificate, usage) || !isSignedSafely(certificate)) return false;
  return caPems.some((pem) => {
    const issuer = new X509Certificate(pem);
    return (
      issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey) && isGoodFor(issuer, usage)
    );
  });
}

/** Applied to the CA too: a CA that is restricted to some usages cannot issue certificates for others. */
function isGoodFor(certificate: X509Certificate, usage: keyof typeof USAGES): boolean {
  // Despite its type, this is undefined for a certificate without an extended key usage, which allows every usage.
  const usages = certificate.keyUsage as readonly string[] | undefined;
  const isForUsage = usages === undefined || usages.includes(USAGES[usage]) || usages.includes(ANY_USAGE);
  const isLongEnough = (certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? Infinity) >= RSA_BITS_MIN;
  return isForUsage && isLongEnough && isValidNow(certificate) && isUnderstood(certificate);
}

function isValidNow({ validFromDate, validToDate }: X509Certificate): boolean {
  const now = new Date();
  return validFromDate <= now && now <= validToDate;
}

/**
 * Whether the signature algorithm is allowed. The CA's own signature is not checked: the CA is trusted because it is in
 * the CA file.
 */
function isSignedSafely({ raw }: X509Certificate): boolean {
  return isReadable(() => {
    const certificate = new DerReader(raw, 0, raw.length).enter(Tag.SEQUENCE);
    certificate.skip(Tag.SEQUENCE);
    return SAFE_SIGNATURES.has(hex(certificate.enter(Tag.SEQUENCE).take(Tag.OBJECT_IDENTIFIER)));
  });
}

/** Whether the certificate has neither name constraints nor an unknown critical extension. */
function isUnderstood({ raw }: X509Certificate): boolean {
  return isReadable(() =>
    hasKnownExtensions(new DerReader(raw, 0, raw.length).enter(Tag.SEQUENCE).enter(Tag.SEQUENCE)),
  );
}

/** Returns the result of `check`, or false if the DER is malformed. */
function isReadable(check: () => boolean): boolean {
  try {
    return check();
  } catch (error) {
    if (error instanceof DerError) return false;
    throw error;
  }
}

function hasKnownExtensions(signed: DerReader): boolean {
  while (signed.tag !== undefined && signed.tag !== Tag.CERTIFICATE_EXTENSIONS) signed.skip(signed.tag);
  if (signed.tag === undefined) return true;
  const extensions = signed.enter(Tag.CERTIFICATE_EXTENSIONS).enter(Tag.SEQUENCE);
  while (extensions.tag !== undefined) {
    const extension = extensions.enter(Tag.SEQUENCE);
    const identifier = hex(extension.take(Tag.OBJECT_IDENTIFIER));
    // DER omits the `critical` field when it is false.
    const isCritical = extension.tag === Tag.BOOLEAN;
    if (identifier === NAME_CONSTRAINTS || (isCritical && !KNOWN_EXTENSIONS.has(identifier))) return false;
  }
  return true;
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
