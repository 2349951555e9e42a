/**
 * Names the delete events of one deletion, together with a scope.
 *
 * A selector is a condition on each event, not a position in a list. It therefore means the same keys after a
 * compaction, after further deletes, and in the backup as in the live history.
 */
import { parseKey } from '#core/kubernetes/key.ts';
import { DEFINITIONS } from './containers.ts';
import type { RevisionSpan } from './history.ts';
import { inScope, type Scope } from './scope.ts';

/** `last` is Infinity for a termination that has not ended: it then ends when the container is deleted or reverted. */
export interface Selector extends RevisionSpan {
  /** DIRECT, or the name of a CustomResourceDefinition for that definition and its objects. */
  readonly only?: string | undefined;
}

/** Only the keys that have no further slash after the scope's prefix. */
export const DIRECT = 'direct';

const SYNTAX = /^(\d{1,15})(?:-(\d{1,15}|end))?(?::(direct|[^/.]+\.[^/]+))?$/;
const SLASH = 0x2f;

export function parseSelector(text: string): Selector | undefined {
  const [, from, to = from, only] = SYNTAX.exec(text) ?? [];
  const [first, last] = [Number(from), to === 'end' ? Infinity : Number(to)];
  // Revision 1 is the empty store.
  return first > 1 && first <= last ? { first, last, only } : undefined;
}

export function selectorText({ first, last, only }: Selector): string {
  const revisions = first === last ? String(first) : `${first}-${last === Infinity ? 'end' : last}`;
  return only === undefined ? revisions : `${revisions}:${only}`;
}

export function selectedDefinition({ only }: Selector): string | undefined {
  return only === DIRECT ? undefined : only;
}

/** The part of the condition that does not concern revisions. */
export function selectsKey({ only }: Selector, scope: Scope, key: Uint8Array): boolean {
  if (!inScope(scope, key)) return false;
  if (only === undefined) return true;
  if (only === DIRECT) return !key.includes(SLASH, scope.prefix.length);
  const object = parseKey(key, scope.root);
  return (object?.resource === DEFINITIONS ? object.name : object?.resource) === only;
}
