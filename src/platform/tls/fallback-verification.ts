/**
 * Certificates that OpenSSL refuses and Go, and so etcd, takes. Some are named like their authority and have no key identifier to tell
 * the two apart: OpenSSL takes them for signed by themselves and looks no further. Others are for any use, or have a key that may
 * encipher and not sign, neither of which OpenSSL takes for a client's. What else it found wrong with one of them is not known, so all
 * of it is looked at here, and whatever is not understood counts against the certificate.
 */
import { X509Certificate } from 'node:crypto';
import { DerError, DerReader, Tag } from './der-reader.ts';

/** What Node says of the first kind, and of those that did sign themselves. */
export const SEEMS_SELF_SIGNED = 'DEPTH_ZERO_SELF_SIGNED_CERT';
/** What it says of the others, and of those that are for servers alone. */
const SEEMS_MISUSED = 'INVALID_PURPOSE';

/** By their object identifiers. */
const USAGES = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const;
const ANY_USAGE = '2.5.29.37.0';

/** Identifiers in hexadecimal, as they are encoded: RSA and ECDSA with SHA-256, SHA-384 and SHA-512, and Ed25519. */
const SAFE_SIGNATURES: ReadonlySet<string> = new Set([
  '2a864886f70d01010b',
  '2a864886f70d01010c',
  '2a864886f70d01010d',
  '2a8648ce3d040302',
  '2a8648ce3d040303',
  '2a8648ce3d040304',
  '2b6570',
]);
/** Key usage, names, basic constraints and extended key usage: what they say is looked at, or limits nothing here. */
const KNOWN_EXTENSIONS: ReadonlySet<string> = new Set(['551d0f', '551d11', '551d13', '551d25']);
/** Which names an authority may vouch for. Such authorities are left to OpenSSL. */
const NAME_CONSTRAINTS = '551d1e';

/** As OpenSSL's security level 1, which the normal verification uses. */
const RSA_BITS_MIN = 1024;

export function needsFallbackVerification(reason: unknown): boolean {
  return reason === SEEMS_SELF_SIGNED || reason === SEEMS_MISUSED;
}

/** Whether one of the authorities, in PEM, signed it for this use, and both are valid now. */
export function isIssuedByCa(
  certificate: X509Certificate,
  authorities: readonly string[],
  usage: keyof typeof USAGES,
): boolean {
  if (!isGoodFor(certificate, usage) || !isSignedSafely(certificate)) return false;
  return authorities.some((pem) => {
    const authority = new X509Certificate(pem);
    return (
      authority.ca &&
      certificate.checkIssued(authority) &&
      certificate.verify(authority.publicKey) &&
      isGoodFor(authority, usage)
    );
  });
}

/** An authority that is for some uses alone can vouch for no others. */
function isGoodFor(certificate: X509Certificate, usage: keyof typeof USAGES): boolean {
  // undefined, whatever the types say, for a certificate that may be used for everything.
  const usages = certificate.keyUsage as readonly string[] | undefined;
  const isForUsage = usages === undefined || usages.includes(USAGES[usage]) || usages.includes(ANY_USAGE);
  const isLongEnough = (certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? Infinity) >= RSA_BITS_MIN;
  return isForUsage && isLongEnough && isValidNow(certificate) && isUnderstood(certificate);
}

function isValidNow({ validFromDate, validToDate }: X509Certificate): boolean {
  const now = new Date();
  return validFromDate <= now && now <= validToDate;
}

/** Whether it is signed with what is still safe. Of an authority that does not matter: it is trusted because it is in the file. */
function isSignedSafely({ raw }: X509Certificate): boolean {
  return isReadable(() => {
    const certificate = new DerReader(raw, 0, raw.length).enter(Tag.SEQUENCE);
    certificate.skip(Tag.SEQUENCE);
    return SAFE_SIGNATURES.has(hex(certificate.enter(Tag.SEQUENCE).take(Tag.OBJECT_IDENTIFIER)));
  });
}

/** Whether it demands nothing that is not looked at here. */
function isUnderstood({ raw }: X509Certificate): boolean {
  return isReadable(() =>
    hasKnownExtensions(new DerReader(raw, 0, raw.length).enter(Tag.SEQUENCE).enter(Tag.SEQUENCE)),
  );
}

/** What `look` says; false where the certificate is not encoded as it should be. */
function isReadable(look: () => boolean): boolean {
  try {
    return look();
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
    // It is only there where it is true.
    const isCritical = extension.tag === Tag.BOOLEAN;
    if (identifier === NAME_CONSTRAINTS || (isCritical && !KNOWN_EXTENSIONS.has(identifier))) return false;
  }
  return true;
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
