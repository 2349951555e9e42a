/**
 * Reads the serial numbers of a certificate revocation list (RFC 5280 §5.1). As in etcd, its signature, issuer and
 * dates are ignored. The operator supplies the file, and every serial number in it is rejected regardless of the
 * issuer.
 */

import { DerError, DerReader, Tag } from '../../x509/der-reader.ts';
import { pemBlocks } from '../../x509/pem.ts';

/** Serial numbers as serialKey() writes them. `file`: one list in DER, or any number of them in PEM. */
export function parseRevocationLists(file: Uint8Array): Set<string> {
  const serials = new Set<string>();
  // DER begins with the SEQUENCE tag, which is ASCII '0'. No PEM file does.
  if (file[0] === Tag.SEQUENCE) {
    readList(file, serials);
    return serials;
  }
  const blocks = pemBlocks(file).filter(({ label }) => label === 'X509 CRL');
  if (blocks.length === 0) throw new DerError('it holds no X509 CRL');
  for (const { der } of blocks) readList(der, serials);
  return serials;
}

/** Normalizes a serial number: `hex` may have leading zeros and either case. */
export function serialKey(hex: string): string {
  return hex.toLowerCase().replace(/^-?0*(?=.)/, '');
}

function readList(der: Uint8Array, serials: Set<string>): void {
  const file = new DerReader(der, 0, der.length);
  const list = file.enter(Tag.SEQUENCE);
  file.end();
  const signed = list.enter(Tag.SEQUENCE);
  list.skip(Tag.SEQUENCE);
  list.skip(Tag.BIT_STRING);
  list.end();
  if (signed.tag === Tag.INTEGER) signed.skip(Tag.INTEGER);
  signed.skip(Tag.SEQUENCE);
  signed.skip(Tag.SEQUENCE);
  skipTime(signed);
  if (signed.tag === Tag.UTC_TIME || signed.tag === Tag.GENERALIZED_TIME) skipTime(signed);
  if (signed.tag === Tag.SEQUENCE) readRevoked(signed.enter(Tag.SEQUENCE), serials);
  if (signed.tag === Tag.LIST_EXTENSIONS) signed.skip(Tag.LIST_EXTENSIONS);
  signed.end();
}

function readRevoked(revoked: DerReader, serials: Set<string>): void {
  while (revoked.tag !== undefined) {
    const entry = revoked.enter(Tag.SEQUENCE);
    serials.add(serialOf(entry.take(Tag.INTEGER)));
    skipTime(entry);
    if (entry.tag === Tag.SEQUENCE) entry.skip(Tag.SEQUENCE);
    entry.end();
  }
}

/** RFC 5280 forbids negative serial numbers, but some CAs issue them. They are returned without their sign. */
function serialOf(integer: Uint8Array): string {
  const hex = Buffer.from(integer).toString('hex');
  const isNegative = ((integer[0] ?? 0) & 0x80) !== 0;
  if (!isNegative) return serialKey(hex);
  return ((1n << BigInt(8 * integer.length)) - BigInt(`0x${hex}`)).toString(16);
}

function skipTime(reader: DerReader): void {
  reader.skip(reader.tag === Tag.GENERALIZED_TIME ? Tag.GENERALIZED_TIME : Tag.UTC_TIME);
}
