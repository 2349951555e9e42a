/** The fields of a certificate that chain verification needs and Node does not expose. OIDs are DER in hex. */
import type { X509Certificate } from 'node:crypto';
import { DerError, DerReader, Tag } from './der-reader.ts';
import {
  type GeneralName,
  isKnownName,
  type NameConstraints,
  readNameConstraints,
  readNames,
} from './name-constraints.ts';
import { POLICY_EXTENSIONS, type Policies, readPolicies } from './policies.ts';
import { type KeyFacts, readKey } from './public-key.ts';

const { SEQUENCE, INTEGER, OBJECT_IDENTIFIER } = Tag;
const VERSION_TAG = 0xa0;

const KEY_USAGE = '551d0f';
const ALT_NAMES = '551d11';
const BASIC_CONSTRAINTS = '551d13';
const NAME_CONSTRAINTS = '551d1e';
const CRL_POINTS = '551d1f';
const EXTENDED_USAGE = '551d25';
/** Understood whatever they contain. */
const UNDERSTOOD = [KEY_USAGE, BASIC_CONSTRAINTS, CRL_POINTS, EXTENDED_USAGE, ...Object.values(POLICY_EXTENSIONS)];
/** keyCertSign, in the first byte of the key usage. */
const SIGNS_CERTIFICATES = 0x04;

/** RSA (PKCS #1 v1.5) and ECDSA with SHA-256, SHA-384 or SHA-512, and Ed25519. */
const SAFE_SIGNATURES: ReadonlySet<string> = new Set([
  '2a864886f70d01010b',
  '2a864886f70d01010c',
  '2a864886f70d01010d',
  '2a8648ce3d040302',
  '2a8648ce3d040303',
  '2a8648ce3d040304',
  '2b6570',
]);
const RSA_PSS = '2a864886f70d01010a';
const PssTag = { HASH: 0xa0, MASK: 0xa1, SALT: 0xa2 } as const;
/** SHA-256, SHA-384 and SHA-512. */
const HASH_BYTES: ReadonlyMap<string, number> = new Map([
  ['608648016503040201', 32],
  ['608648016503040202', 48],
  ['608648016503040203', 64],
]);

interface Extensions {
  /** undefined without basic constraints. */
  readonly isCa: boolean | undefined;
  /** How many intermediate CAs may be below this one. */
  readonly pathLengthMax: number;
  /** The key usage is absent, or allows signing certificates. */
  readonly maySign: boolean;
  /** The extended key usages. Empty: any. */
  readonly usages: readonly string[];
  readonly altNames: readonly GeneralName[];
  readonly nameConstraints: NameConstraints | undefined;
  readonly policies: Policies;
  readonly hasUnknownCritical: boolean;
}

export interface Certificate extends Extensions, KeyFacts {
  readonly native: X509Certificate;
  readonly version: number;
  /** These three are DER in hex. */
  readonly issuer: string;
  readonly subject: string;
  readonly publicKey: string;
  readonly isSignedSafely: boolean;
}

/** Throws DerError. */
export function readCertificate(native: X509Certificate): Certificate {
  const fields = new DerReader(native.raw, 0, native.raw.length).enter(SEQUENCE).enter(SEQUENCE);
  const version = fields.tag === VERSION_TAG ? 1 + (fields.enter(VERSION_TAG).count(INTEGER) ?? Infinity) : 1;
  if (version > 3) throw new DerError('an unknown version');
  // The serial number. Old CAs issued negative ones.
  fields.skip(INTEGER);
  const isSignedSafely = isSafeAlgorithm(fields.enter(SEQUENCE));
  const issuer = fields.hex(SEQUENCE);
  // The validity period, which Node exposes.
  fields.skip(SEQUENCE);
  const subject = fields.hex(SEQUENCE);
  const keyInfo = fields.content(SEQUENCE);
  const key = { publicKey: keyInfo.toString('hex'), ...readKey(keyInfo) };
  while (fields.tag !== undefined && fields.tag !== Tag.CERTIFICATE_EXTENSIONS) fields.skip(fields.tag);
  const extensions = fields.tag === undefined ? [] : fields.enter(fields.tag).list(SEQUENCE, readExtension);
  // Go ignores such extensions, but the host check would use them.
  if (version < 3 && extensions.length > 0) throw new DerError('extensions before version 3');
  return { native, version, issuer, subject, isSignedSafely, ...key, ...interpret(extensions) };
}

function isSafeAlgorithm(algorithm: DerReader): boolean {
  const id = algorithm.hex(OBJECT_IDENTIFIER);
  if (id !== RSA_PSS) return SAFE_SIGNATURES.has(id);
  // The mask must use the same hash, and the salt must be as long as the hash. Absent parameters stand for SHA-1.
  const parameters = algorithm.enter(SEQUENCE);
  const optional = (tag: number): DerReader | undefined => (parameters.tag === tag ? parameters.enter(tag) : undefined);
  const hash = optional(PssTag.HASH)?.enter(SEQUENCE).hex(OBJECT_IDENTIFIER) ?? '';
  const mask = optional(PssTag.MASK)?.enter(SEQUENCE);
  mask?.skip(OBJECT_IDENTIFIER);
  const saltBytes = optional(PssTag.SALT)?.count(INTEGER) ?? 0;
  return mask?.enter(SEQUENCE).hex(OBJECT_IDENTIFIER) === hash && saltBytes === HASH_BYTES.get(hash);
}

interface Extension {
  readonly id: string;
  readonly isCritical: boolean;
  readonly value: DerReader;
}

function readExtension(items: DerReader): Extension {
  const fields = items.enter(SEQUENCE);
  return { id: fields.hex(OBJECT_IDENTIFIER), isCritical: fields.flag(), value: fields.enter(Tag.OCTET_STRING) };
}

function interpret(extensions: readonly Extension[]): Extensions {
  const values = new Map(extensions.map(({ id, value }) => [id, value]));
  if (values.size < extensions.length) throw new DerError('a repeated extension');
  const basic = values.get(BASIC_CONSTRAINTS)?.enter(SEQUENCE);
  const keyUsage = values.get(KEY_USAGE)?.take(Tag.BIT_STRING).subarray(1) ?? new Uint8Array();
  const altNames = readNames(values.get(ALT_NAMES));
  const nameConstraints = readNameConstraints(values.get(NAME_CONSTRAINTS));
  const understood = new Set(UNDERSTOOD);
  if (altNames.some(isKnownName)) understood.add(ALT_NAMES);
  if (nameConstraints?.permitted.concat(nameConstraints.excluded).every(isKnownName)) understood.add(NAME_CONSTRAINTS);
  return {
    isCa: basic?.flag(),
    pathLengthMax: basic?.count(INTEGER) ?? Infinity,
    maySign: keyUsage.every((byte) => byte === 0) || ((keyUsage[0] ?? 0) & SIGNS_CERTIFICATES) !== 0,
    usages: values.get(EXTENDED_USAGE)?.list(SEQUENCE, (items) => items.hex(OBJECT_IDENTIFIER)) ?? [],
    altNames,
    nameConstraints,
    policies: readPolicies(values),
    hasUnknownCritical: extensions.some(({ id, isCritical }) => isCritical && !understood.has(id)),
  };
}
