/**
 * Judges a certificate's public key by its encoding. Node's `asymmetricKeyDetails` takes quadratic time in the length
 * of an RSA exponent, which any client can choose, and does not show how a curve or a point is encoded.
 */
import { DerError, DerReader, Tag } from './der-reader.ts';

const RSA = '2a864886f70d010101';
const ECDSA = '2a8648ce3d0201';
const ED25519 = '2b6570';
/** P-224, P-256, P-384 and P-521. */
const CURVES: ReadonlySet<string> = new Set(['2b81040021', '2a8648ce3d030107', '2b81040022', '2b81040023']);
const UNCOMPRESSED_POINT = 0x04;
const RSA_BITS_MIN = 1024;
/** Go parses an exponent of this length, but verifies only with one up to RSA_EXPONENT_MAX. */
const RSA_EXPONENT_BYTES_MAX = 8;
const RSA_EXPONENT_MAX = 2 ** 31 - 1;

export interface KeyFacts {
  readonly hasSupportedKey: boolean;
  /** 0 for other kinds of key. */
  readonly rsaBits: number;
}

/** `info` is the content of a SubjectPublicKeyInfo. Throws DerError if a key of a known kind is malformed. */
export function readKey(info: Uint8Array): KeyFacts {
  const fields = new DerReader(info, 0, info.length);
  const algorithm = fields.enter(Tag.SEQUENCE);
  const id = algorithm.hex(Tag.OBJECT_IDENTIFIER);
  // The first byte counts the unused bits.
  const key = fields.take(Tag.BIT_STRING).subarray(1);
  if (id === RSA) return readRsaKey(algorithm, key);
  if (id !== ECDSA) return { hasSupportedKey: id === ED25519, rsaBits: 0 };
  if (algorithm.tag !== Tag.OBJECT_IDENTIFIER || !CURVES.has(algorithm.hex(Tag.OBJECT_IDENTIFIER)))
    throw new DerError('an unsupported or unnamed elliptic curve');
  if (key[0] !== UNCOMPRESSED_POINT) throw new DerError('a compressed elliptic curve point');
  return { hasSupportedKey: true, rsaBits: 0 };
}

function readRsaKey(parameters: DerReader, key: Uint8Array): KeyFacts {
  const numbers = new DerReader(key, 0, key.length).enter(Tag.SEQUENCE);
  const [modulus, exponent] = [numbers.take(Tag.INTEGER), numbers.take(Tag.INTEGER)];
  const areValid = isPositive(modulus) && isPositive(exponent) && exponent.length <= RSA_EXPONENT_BYTES_MAX;
  if (parameters.tag !== Tag.NULL || !areValid) throw new DerError('an invalid RSA key');
  const rsaBits = 8 * (modulus.length - 1) + 32 - Math.clz32(modulus[0] ?? 0);
  const power = exponent.reduce((sum, byte) => sum * 256 + byte, 0);
  return { hasSupportedKey: rsaBits >= RSA_BITS_MIN && power > 1 && power <= RSA_EXPONENT_MAX, rsaBits };
}

/** Also false for a needless leading zero, which would make the number seem longer. */
function isPositive([first = 0, second = 0]: Uint8Array): boolean {
  return first === 0 ? second >= 0x80 : first < 0x80;
}
