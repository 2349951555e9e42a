/** The keys that an undo covers: a prefix, or Kubernetes namespaces, whose keys lie under the prefixes of many types. */
import { concatBytes, copyBytes, equalBytes, startsWithBytes, successor } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { parseKey, resourcePrefixLength } from '#core/kubernetes/key.ts';
import { keyAt, scan, withPrefix, type History } from './history.ts';

export interface Keys {
  /** Empty for all keys. */
  readonly prefix: Uint8Array;
  /** If there are any, only these namespaces and their objects. The prefix is then no longer than a root. */
  readonly namespaces: readonly string[];
}

interface Rooted {
  /** kube-apiserver's --etcd-prefix, with a final slash. The rules for Kubernetes apply to the keys below it. */
  readonly root: Uint8Array;
}

export interface Scope extends Keys, Rooted {}

export function isEverything({ prefix, namespaces }: Keys): boolean {
  return prefix.length === 0 && namespaces.length === 0;
}

export function inScope(scope: Scope, key: Uint8Array): boolean {
  const { prefix, namespaces } = scope;
  return (
    startsWithBytes(key, prefix) && (namespaces.length === 0 || namespaces.includes(namespaceOf(scope, key) ?? ''))
  );
}

/** The prefix of the keys that have both prefixes; undefined if there are none. */
export function narrower(a: Uint8Array, b: Uint8Array): Uint8Array | undefined {
  if (startsWithBytes(a, b)) return a;
  return startsWithBytes(b, a) ? b : undefined;
}

/** The part of the keys below a root, which must overlap their prefix. */
export function underRoot({ prefix, namespaces }: Keys, root: Uint8Array): Scope {
  return { root, namespaces, prefix: prefix.length > root.length ? prefix : root };
}

export function registryKey({ root }: Rooted, path: string): Uint8Array {
  return concatBytes(root, utf8Encode(path));
}

export function namespaceKey(scope: Rooted, name: string): Uint8Array {
  return registryKey(scope, `namespaces/${name}`);
}

/** Every namespace has this ServiceAccount, except while it terminates. */
export function defaultAccountKey(scope: Rooted, namespace: string): Uint8Array {
  return registryKey(scope, `serviceaccounts/${namespace}/default`);
}

/** The namespace that a key belongs to or stands for; undefined for other keys. */
export function namespaceOf({ root }: Rooted, key: Uint8Array): string | undefined {
  const object = parseKey(key, root);
  return object?.resource === 'namespaces' ? object.name : object?.namespace || undefined;
}

/** The namespace that holds all keys with this prefix, if there is one. */
export function namespaceOfPrefix({ root }: Rooted, prefix: Uint8Array): string | undefined {
  return parseKey(successor(prefix), root)?.namespace || undefined;
}

/** The scope's keys at a revision: one namespace after another, and each in key order. */
export async function* scanScope(history: History, scope: Scope, revision: number): AsyncGenerator<KeyValue> {
  if (scope.namespaces.length === 0) yield* scan(history, withPrefix(scope.prefix), revision);
  for (const name of scope.namespaces) yield* scanNamespace(history, scope, name, revision);
}

async function* scanNamespace(
  history: History,
  scope: Scope,
  name: string,
  revision: number,
): AsyncGenerator<KeyValue> {
  const namespaces = namespaceKey(scope, '');
  for await (const type of resourceTypes(history, scope, revision)) {
    if (equalBytes(type, namespaces)) {
      const namespace = await keyAt(history, namespaceKey(scope, name), revision);
      if (namespace !== undefined) yield namespace;
    } else {
      yield* scan(history, withPrefix(concatBytes(type, utf8Encode(`${name}/`))), revision);
    }
  }
}

/** The prefix of each resource type. It jumps from one type to the next, and so reads only one key of each. */
export async function* resourceTypes(history: History, { root }: Rooted, revision: number): AsyncGenerator<Uint8Array> {
  const { rangeEnd } = withPrefix(root);
  for (let key = root; ;) {
    const [next] = await history.read({ key, rangeEnd }, revision, 1);
    if (next === undefined) return;
    const type = copyBytes(next.key.subarray(0, resourcePrefixLength(next.key, root)));
    key = type.length === 0 ? successor(next.key) : withPrefix(type).rangeEnd;
    if (type.length > 0) yield type;
  }
}
