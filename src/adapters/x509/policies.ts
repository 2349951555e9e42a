/**
 * Certificate policies (RFC 5280 §6.1). The verifier asks for no particular policy, so a chain fails only if one of its
 * certificates requires some policy and none holds throughout. The deepest level of the policy tree decides that.
 */
import { type DerReader, Tag } from './der-reader.ts';

export const POLICY_EXTENSIONS = {
  POLICIES: '551d20',
  MAPPINGS: '551d21',
  CONSTRAINTS: '551d24',
  INHIBIT_ANY: '551d36',
} as const;
const ANY_POLICY = '551d2000';
const REQUIRE_EXPLICIT = 0x80;
const INHIBIT_MAPPING = 0x81;

export interface Policies {
  readonly asserted: readonly string[];
  readonly mappings: readonly (readonly [issuers: string, subjects: string])[];
  /** After how many further certificates a policy is required, mappings end, and anyPolicy no longer counts. */
  readonly requiredAfter: number;
  readonly mappingsEndAfter: number;
  readonly anyEndsAfter: number;
}

interface PathCertificate {
  readonly policies: Policies;
  readonly issuer: string;
  readonly subject: string;
}

/** `extensions` are keyed by OID. Throws DerError. */
export function readPolicies(extensions: ReadonlyMap<string, DerReader>): Policies {
  const { POLICIES, MAPPINGS, CONSTRAINTS, INHIBIT_ANY } = POLICY_EXTENSIONS;
  const itemsOf = (id: string): DerReader[] =>
    extensions.get(id)?.list(Tag.SEQUENCE, (items) => items.enter(Tag.SEQUENCE)) ?? [];
  const constraints = extensions.get(CONSTRAINTS)?.enter(Tag.SEQUENCE);
  return {
    asserted: itemsOf(POLICIES).map((item) => item.hex(Tag.OBJECT_IDENTIFIER)),
    mappings: itemsOf(MAPPINGS).map((item) => [item.hex(Tag.OBJECT_IDENTIFIER), item.hex(Tag.OBJECT_IDENTIFIER)]),
    requiredAfter: constraints?.count(REQUIRE_EXPLICIT) ?? Infinity,
    mappingsEndAfter: constraints?.count(INHIBIT_MAPPING) ?? Infinity,
    anyEndsAfter: extensions.get(INHIBIT_ANY)?.count(Tag.INTEGER) ?? Infinity,
  };
}

/** `chain` runs from the leaf to the trust anchor, whose own policies do not count. */
export function hasValidPolicies(chain: readonly PathCertificate[]): boolean {
  const [leaf, ...intermediates] = chain.slice(0, -1);
  if (leaf === undefined) return true;
  let expected: ReadonlySet<string> = new Set([ANY_POLICY]);
  let [untilRequired, mappingsLeft, anyLeft] = [Infinity, Infinity, Infinity];
  for (const { policies, issuer, subject } of intermediates.toReversed()) {
    const valid = validPolicies(expected, policies, anyLeft > 0 || issuer === subject);
    const mappings = mappingsLeft > 0 ? policies.mappings : [];
    if (mappings.flat().includes(ANY_POLICY)) return false;
    const mapped = mappings.filter(([from]) => valid.has(from) || valid.has(ANY_POLICY)).map(([, to]) => to);
    for (const [from] of policies.mappings) valid.delete(from);
    expected = new Set([...valid, ...mapped]);
    const step = issuer === subject ? 0 : 1;
    untilRequired = Math.min(untilRequired - step, policies.requiredAfter);
    mappingsLeft = Math.min(mappingsLeft - step, policies.mappingsEndAfter);
    anyLeft = Math.min(anyLeft - step, policies.anyEndsAfter);
  }
  const isRequired = untilRequired <= 1 || leaf.policies.requiredAfter === 0;
  return !isRequired || validPolicies(expected, leaf.policies, anyLeft > 0).size > 0;
}

function validPolicies(expected: ReadonlySet<string>, { asserted }: Policies, countsAny: boolean): Set<string> {
  const named = asserted.filter(
    (policy) => policy !== ANY_POLICY && (expected.has(policy) || expected.has(ANY_POLICY)),
  );
  return new Set([...named, ...(countsAny && asserted.includes(ANY_POLICY) ? expected : [])]);
}
