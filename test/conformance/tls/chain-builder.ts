/** Builds certificates from DER, because libraries refuse to make invalid ones. OIDs are DER in hex. */
import { constants, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';

const DAY_MS = 24 * 3600_000;

export function der(tag: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const { length } = content;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

export const hex = (text: string): Buffer => Buffer.from(text, 'hex');
export const sequence = (...parts: readonly Buffer[]): Buffer => der(0x30, ...parts);
export const oid = (id: string): Buffer => der(6, hex(id));
export const integer = (value: number, tag = 2): Buffer => der(tag, Buffer.of(value));
export const TRUE = hex('0101ff');

export function extension(id: string, value: Buffer, isCritical = false): Buffer {
  return sequence(oid(id), ...(isCritical ? [TRUE] : []), der(4, value));
}

/** A UTF8String by default. */
export function distinguishedName(commonName: string, stringTag = 0x0c): Buffer {
  return sequence(der(0x31, sequence(oid('550403'), der(stringTag, commonName))));
}

interface KeyPair {
  publicKey: KeyObject;
  privateKey: KeyObject;
}

export function newKeys(namedCurve = 'P-256'): KeyPair {
  return generateKeyPairSync('ec', { namedCurve });
}

export interface Draft {
  name: string;
  keys: KeyPair;
  /** Replaces the public key of `keys` in the certificate. */
  publicKey?: Buffer;
  /** undefined: self-signed. */
  issuer?: Draft;
  /** The ASN.1 string type of the issuer's name. */
  issuerTag?: number;
  /** The keys only let a later change replace an extension. Without any extension, the version is 1. */
  extensions: Record<string, Buffer | undefined>;
  days?: readonly [from: number, to: number];
  serial?: number;
  hash?: 'sha1' | 'sha224' | 'sha384';
  /** Selects RSA-PSS if the issuer has an RSA key. */
  saltBytes?: number;
}

/** Returns PEM. */
export function issue(draft: Draft): string {
  const { name, keys, issuer = draft, days = [-2, 2], serial = 1 } = draft;
  const extensions = Object.values(draft.extensions).filter((each) => each !== undefined);
  const time = (day: number): Buffer =>
    der(0x18, new Date(Date.now() + day * DAY_MS).toISOString().replaceAll(/[-:T]|\.\d+/g, ''));
  const [algorithm, signature] = signerOf(draft, issuer.keys);
  const signed = sequence(
    ...(extensions.length > 0 ? [der(0xa0, integer(2))] : []),
    integer(serial),
    algorithm,
    distinguishedName(issuer.name, draft.issuerTag),
    sequence(...days.map(time)),
    distinguishedName(name),
    draft.publicKey ?? keys.publicKey.export({ type: 'spki', format: 'der' }),
    ...(extensions.length > 0 ? [der(0xa3, sequence(...extensions))] : []),
  );
  return pem(sequence(signed, algorithm, der(3, hex('00'), signature(signed))));
}

export function pem(content: Buffer, label = 'CERTIFICATE'): string {
  return `-----BEGIN ${label}-----\n${content.toString('base64').replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}

export function publicKeyInfo(algorithm: readonly Buffer[], key: Buffer): Buffer {
  return sequence(sequence(...algorithm), der(3, hex('00'), key));
}

/** A public key for which no private key exists. */
export function rsaKeyWith(exponent: Buffer): Buffer {
  const numbers = sequence(der(2, Buffer.alloc(256, 0x7f)), der(2, exponent));
  return publicKeyInfo([oid('2a864886f70d010101'), der(5)], numbers);
}

function signerOf(draft: Draft, { privateKey: key }: KeyPair): [Buffer, (data: Buffer) => Buffer] {
  const { hash = 'sha256', saltBytes: saltLength } = draft;
  if (key.asymmetricKeyType === 'ed25519') return [sequence(oid('2b6570')), (data) => sign(null, data, key)];
  if (key.asymmetricKeyType === 'ec') {
    const id = { sha1: '01', sha224: '0301', sha256: '0302', sha384: '0303' }[hash];
    return [sequence(oid(`2a8648ce3d04${id}`)), (data) => sign(hash, data, key)];
  }
  if (saltLength === undefined) {
    const id = { sha1: '05', sha224: '0e', sha256: '0b', sha384: '0c' }[hash];
    return [sequence(oid(`2a864886f70d0101${id}`), der(5)), (data) => sign(hash, data, key)];
  }
  const sha256 = sequence(oid('608648016503040201'), der(5));
  const mask = sequence(oid('2a864886f70d010108'), sha256);
  const parameters = sequence(der(0xa0, sha256), der(0xa1, mask), der(0xa2, integer(saltLength)));
  return [
    sequence(oid('2a864886f70d01010a'), parameters),
    (data) => sign('sha256', data, { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }),
  ];
}
