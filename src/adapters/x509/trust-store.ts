/**
 * Verifies certificate chains by the rules of Go, and so of etcd (ADR 11). OpenSSL only checks the signatures.
 *
 * OpenSSL's own verification picks one issuer by its name and key identifier, and fails if that was the wrong one. This
 * search tries every certificate with the issuer's name, and accepts the leaf if any path to a trust anchor passes all
 * checks. Whatever it cannot read causes rejection. The reasons use Go's wording.
 */
import type { X509Certificate } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '#core/base/thrown.ts';
import { type Certificate, readCertificate } from './certificate.ts';
import { DerReader, Tag } from './der-reader.ts';
import { allowsName } from './name-constraints.ts';
import { certificateFromDer, pemBlocks } from './pem.ts';
import { hasValidPolicies } from './policies.ts';

const USAGES = { server: '2b06010505070301', client: '2b06010505070302' } as const;
const ANY_USAGE = '551d2500';
/** Bounds the signature checks that one handshake can cause. */
const CANDIDATES_MAX = 100;
/** Applies to presented certificates, and not to trust anchors. */
const RSA_BITS_MAX = 8192;
const REJECTED_USAGES_TAG = 0xa0;

export type Usage = keyof typeof USAGES;
/** The leaf, and then each certificate's issuer. */
type Path = readonly Certificate[];

interface TrustedCertificate extends Certificate {
  /** The trust settings of OpenSSL's TRUSTED CERTIFICATE format. Without any, every usage is trusted. */
  readonly trustedUsages: readonly string[];
  readonly rejectedUsages: readonly string[];
}

interface Anchor {
  readonly der: Buffer;
  /** Set at the first use. A string says why the certificate is malformed. */
  parsed?: TrustedCertificate | string;
}

export class TrustStore {
  readonly #anchors: readonly Anchor[];

  /** Each certificate is a trust anchor, even if it is not self-signed. */
  constructor(pems: readonly string[]) {
    this.#anchors = pems.flatMap(pemBlocks).map(({ der }) => ({ der }));
  }

  /** `presented`: the leaf, and then possible intermediate CAs in any order. Returns undefined if the leaf is valid. */
  whyUntrusted(presented: readonly X509Certificate[], usage: Usage): string | undefined {
    try {
      const chain = presented.map(readCertificate);
      const [leaf, ...intermediates] = chain;
      if (leaf === undefined) return 'no certificate was presented';
      const isOversized = chain.some(({ rsaBits }) => rsaBits > RSA_BITS_MAX);
      if (isOversized) return `certificate has an RSA key of more than ${RSA_BITS_MAX} bits`;
      return whyInvalid(leaf) ?? this.#whyNoPath(leaf, intermediates, usage);
    } catch (error) {
      return `malformed certificate: ${messageOf(error)}`;
    }
  }

  /**
   * The leaf and then each certificate's issuer, as far as they are known, valid or not. Of several copies of an issuer,
   * takes a presented one, or else the trust anchor that expires last.
   */
  chainOf(presented: readonly X509Certificate[]): X509Certificate[] {
    const sent = presented.map((native) => attempt(() => readCertificate(native))).filter(isRead);
    const chain: Certificate[] = [];
    const issuerOf = (child: Certificate): Certificate | undefined =>
      [...sent, ...this.#anchorsFor([child]).filter(isRead).toSorted(byLatestExpiry)].find(
        (issuer) =>
          issuer.subject === child.issuer &&
          !chain.some((each) => isSameEntity(each, issuer)) &&
          attempt(() => hasSigned(issuer, child)) === true,
      );
    for (let next = sent.find(({ native }) => native === presented[0]); next; next = issuerOf(next)) chain.push(next);
    return chain.length === 0 ? presented.slice(0, 1) : chain.map(({ native }) => native);
  }

  #whyNoPath(leaf: Certificate, intermediates: readonly Certificate[], usage: Usage): string | undefined {
    const related = this.#anchorsFor([leaf, ...intermediates]);
    const anchors = related.filter(isRead).filter((anchor) => isTrustedFor(anchor, usage));
    if (anchors.some(({ native }) => native.raw.equals(leaf.native.raw))) return whyRestricted([leaf], usage);
    const candidates = [...anchors, ...intermediates];
    let candidatesLeft = CANDIDATES_MAX;
    let reason = related.find((each) => typeof each === 'string') ?? 'certificate signed by unknown authority';
    const reachesAnchor = (child: Certificate, path: Path): boolean =>
      candidates.some((issuer, at) => {
        if (issuer.subject !== child.issuer || --candidatesLeft < 0) return false;
        if (path.some((each) => isSameEntity(each, issuer)) || !hasSigned(issuer, child)) return false;
        const isAnchor = at < anchors.length;
        const longer = [...path, issuer];
        const problem =
          whyInvalid(issuer) ??
          whyNoIssuer(issuer, path, isAnchor) ??
          (isAnchor ? whyRestricted(longer, usage) : undefined);
        reason = problem ?? reason;
        return problem === undefined && (isAnchor || reachesAnchor(issuer, longer));
      });
    return reachesAnchor(leaf, [leaf]) ? undefined : reason;
  }

  /** Parses only the anchors that contain the name of an issuer, because a system has hundreds of CAs. */
  #anchorsFor(presented: readonly Certificate[]): (TrustedCertificate | string)[] {
    const names = presented.map(({ issuer }) => Buffer.from(issuer, 'hex'));
    return this.#anchors
      .filter(({ der }) => names.some((name) => der.includes(name)))
      .map((anchor) => (anchor.parsed ??= parseAnchor(anchor.der)));
  }
}

function parseAnchor(der: Buffer): TrustedCertificate | string {
  const anchor = attempt(() => {
    const parts = new DerReader(der, 0, der.length);
    parts.skip(Tag.SEQUENCE);
    const settings = parts.tag === Tag.SEQUENCE ? parts.enter(Tag.SEQUENCE) : undefined;
    const usages = (tag: number): string[] =>
      settings?.tag === tag ? settings.list(tag, (items) => items.hex(Tag.OBJECT_IDENTIFIER)) : [];
    const [trustedUsages, rejectedUsages] = [usages(Tag.SEQUENCE), usages(REJECTED_USAGES_TAG)];
    return { ...readCertificate(certificateFromDer(der)), trustedUsages, rejectedUsages };
  });
  return isRead(anchor) ? anchor : `malformed certificate in the CA file: ${anchor}`;
}

/** Returns the error's message if `read` throws. */
function attempt<T>(read: () => T): T | string {
  try {
    return read();
  } catch (error) {
    return messageOf(error);
  }
}

function isRead<T extends Certificate>(result: T | string): result is T {
  return typeof result !== 'string';
}

function byLatestExpiry(a: Certificate, b: Certificate): number {
  return b.native.validToDate.getTime() - a.native.validToDate.getTime();
}

function isTrustedFor({ trustedUsages, rejectedUsages }: TrustedCertificate, usage: Usage): boolean {
  return !hasUsage(rejectedUsages, usage) && (trustedUsages.length === 0 || hasUsage(trustedUsages, usage));
}

export function allowsUsage({ usages }: Certificate, usage: Usage): boolean {
  return usages.length === 0 || hasUsage(usages, usage);
}

function hasUsage(usages: readonly string[], usage: Usage): boolean {
  return usages.includes(USAGES[usage]) || usages.includes(ANY_USAGE);
}

/** Detects loops, also through cross-signed copies of one CA. */
function isSameEntity(a: Certificate, b: Certificate): boolean {
  return a.subject === b.subject && a.publicKey === b.publicKey && isDeepStrictEqual(a.altNames, b.altNames);
}

function hasSigned(issuer: Certificate, child: Certificate): boolean {
  return issuer.hasSupportedKey && child.native.verify(issuer.native.publicKey);
}

/** The checks for every certificate of a path, the trust anchor included. */
function whyInvalid(certificate: Certificate): string | undefined {
  if (certificate.hasUnknownCritical) return 'unhandled critical extension';
  if (!certificate.hasSupportedKey) return 'certificate has a weak or unsupported key';
  const { validFromDate, validToDate } = certificate.native;
  const now = new Date();
  if (validFromDate <= now && now <= validToDate) return undefined;
  return now < validFromDate ? 'certificate is not yet valid' : 'certificate has expired';
}

function whyNoIssuer(issuer: Certificate, below: Path, isAnchor: boolean): string | undefined {
  // Certificates before version 3 cannot say that they are CAs. Only the CA file can make them one.
  const isCa = issuer.isCa ?? (isAnchor && issuer.version < 3);
  if (!isCa || !issuer.maySign) return 'certificate is not authorized to sign other certificates';
  if (!below.every(({ isSignedSafely }) => isSignedSafely)) return 'cannot verify signature: insecure algorithm';
  return below.length - 1 > issuer.pathLengthMax ? 'too many intermediates for path length constraint' : undefined;
}

/** The checks for a complete path. */
function whyRestricted(path: Path, usage: Usage): string | undefined {
  if (!path.every((each) => allowsUsage(each, usage))) return 'certificate specifies an incompatible key usage';
  const allowsNames = ({ nameConstraints }: Certificate, at: number): boolean =>
    nameConstraints === undefined ||
    path.slice(0, at).every(({ altNames }) => altNames.every((name) => allowsName(nameConstraints, name)));
  if (!path.every(allowsNames)) return 'a root or intermediate certificate is not authorized to sign for this name';
  return hasValidPolicies(path) ? undefined : 'no valid chains built: invalid policies';
}
