/** Name constraints (RFC 5280 §4.2.1.10). As in Go, they apply to subject alternative names, and not to the subject. */
import { isIP } from 'node:net';
import { DerError, type DerReader, Tag } from './der-reader.ts';

const EMAIL = 0x81;
const DNS = 0x82;
const URI = 0x86;
const ADDRESS = 0x87;
const PERMITTED = 0xa0;
const EXCLUDED = 0xa1;

/** Labels of printable ASCII, or nothing. */
const DOMAIN = /^(?:[!-\-/-~]+(?:\.[!-\-/-~]+)*)?$/;
/** Quoted and escaped forms have several spellings. They match neither pattern, and so fail every constraint. */
const MAILBOX = /^([\w!#$%&'*+/=?^`{|}~-]+(?:\.[\w!#$%&'*+/=?^`{|}~-]+)*)@([^@]+)$/;
const URI_HOST = /^[a-z][a-z\d+.-]*:\/\/(?:[^/?#@]*@)?([\w.*~-]+)(?::\d*)?(?:[/?#]|$)/i;

export interface GeneralName {
  readonly tag: number;
  /** One character per byte. */
  readonly value: string;
}

export interface NameConstraints {
  readonly permitted: readonly GeneralName[];
  readonly excluded: readonly GeneralName[];
}

export function isKnownName({ tag }: GeneralName): boolean {
  return tag === EMAIL || tag === DNS || tag === URI || tag === ADDRESS;
}

/** Throws DerError. */
export function readNames(extension: DerReader | undefined): GeneralName[] {
  const names = extension?.list(Tag.SEQUENCE, readName) ?? [];
  const isValid = ({ tag, value }: GeneralName): boolean =>
    tag === ADDRESS ? [4, 16].includes(value.length) : !/[\x80-\xff]/.test(value);
  if (!names.filter(isKnownName).every(isValid)) throw new DerError('an invalid subject alternative name');
  return names;
}

/** Throws DerError. */
export function readNameConstraints(extension: DerReader | undefined): NameConstraints | undefined {
  const fields = extension?.enter(Tag.SEQUENCE);
  if (fields === undefined) return undefined;
  const subtrees = (tag: number): GeneralName[] =>
    fields.tag === tag ? fields.list(tag, (items) => readName(items.enter(Tag.SEQUENCE))) : [];
  const [permitted, excluded] = [subtrees(PERMITTED), subtrees(EXCLUDED)];
  fields.end();
  const all = [...permitted, ...excluded];
  if (all.length === 0 || !all.filter(isKnownName).every(isValidConstraint))
    throw new DerError('invalid name constraints');
  return { permitted, excluded };
}

/** A kind of name is unrestricted unless a constraint has that kind. */
export function allowsName({ permitted, excluded }: NameConstraints, name: GeneralName): boolean {
  if (!isKnownName(name)) return true;
  const domain = domainOf(name);
  if (domain === undefined || !DOMAIN.test(domain)) return false;
  const ofKind = (names: readonly GeneralName[]): string[] =>
    names.filter(({ tag }) => tag === name.tag).map(({ value }) => value);
  const covers = (constraint: string): boolean => {
    if (name.tag === ADDRESS) return isInNetwork(name.value, constraint);
    const [, user, host] = (name.tag === EMAIL && MAILBOX.exec(constraint)) || [];
    if (host === undefined) return isInDomain(domain, constraint.toLowerCase());
    return name.value.startsWith(`${user}@`) && domain === host.toLowerCase();
  };
  // A wildcard also stands for the excluded names beside it.
  const overlaps = (constraint: string): boolean =>
    domain.startsWith('*') && parentOf(domain) !== '' && parentOf(domain) === parentOf(constraint.toLowerCase());
  const allowed = ofKind(permitted);
  return (
    (allowed.length === 0 || allowed.some(covers)) && !ofKind(excluded).some((each) => covers(each) || overlaps(each))
  );
}

function readName(reader: DerReader): GeneralName {
  const { tag = DNS } = reader;
  return { tag, value: reader.content(tag).toString('latin1') };
}

function isValidConstraint({ tag, value }: GeneralName): boolean {
  if (tag === ADDRESS) return [8, 32].includes(value.length) && /^1*0*$/.test(bitsOf(value.slice(value.length / 2)));
  if (tag === EMAIL && value.includes('@')) return MAILBOX.test(value);
  return DOMAIN.test(value.replace(/^\.(?=.)/, '')) && (tag !== URI || isIP(value) === 0);
}

/** In lower case. Empty for an IP address, and undefined for a name that cannot be compared. */
function domainOf({ tag, value }: GeneralName): string | undefined {
  if (tag === ADDRESS) return '';
  if (tag === DNS) return value.toLowerCase();
  if (tag === EMAIL) return MAILBOX.exec(value)?.[2]?.toLowerCase();
  const host = URI_HOST.exec(value)?.[1];
  return host !== undefined && isIP(host) === 0 ? host.toLowerCase() : undefined;
}

/** A constraint with a leading dot covers only subdomains. */
function isInDomain(domain: string, constraint: string): boolean {
  if (constraint === '' || constraint.startsWith('.')) return domain.endsWith(constraint);
  return domain === constraint || domain.endsWith(`.${constraint}`);
}

function parentOf(domain: string): string {
  return domain.replace(/^[^.]*/, '');
}

/** `network` is an address, followed by its mask. */
function isInNetwork(address: string, network: string): boolean {
  const prefixBits = bitsOf(network.slice(address.length)).lastIndexOf('1') + 1;
  return network.length === 2 * address.length && bitsOf(address).startsWith(bitsOf(network).slice(0, prefixBits));
}

function bitsOf(bytes: string): string {
  return Array.from(bytes, (byte) => byte.charCodeAt(0).toString(2).padStart(8, '0')).join('');
}
