/** The keys that an undo covers: a prefix, or a Kubernetes namespace, whose keys lie under the prefixes of many types. */
import { concatBytes, equalBytes, successor } from '../base/bytes.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { KeyValue } from '../gen/mvccpb.ts';
import { parseKey, resourcePrefixLength } from '../kubernetes/key.ts';
import { keyAt, scan, withPrefix, type History, type KeyRange } from './history.ts';

export interface Scope {
  /** kube-apiserver's --etcd-prefix, with a final slash. The rules for Kubernetes apply to the keys below it. */
  readonly root: Uint8Array;
  /** Contains all keys of the scope. For a namespace, it is everything below `root`. */
  readonly range: KeyRange;
  readonly namespace: string | undefined;
}

export function registryKey({ root }: Pick<Scope, 'root'>, path: string): Uint8Array {
  return concatBytes(root, utf8Encode(path));
}

export function namespaceKey(scope: Scope, name: string): Uint8Array {
  return registryKey(scope, `namespaces/${name}`);
}

/** Every namespace has this ServiceAccount, except while it terminates. */
export function defaultAccountKey(scope: Scope, namespace: string): Uint8Array {
  return registryKey(scope, `serviceaccounts/${namespace}/default`);
}

/** The namespace that a key belongs to or stands for; undefined for other keys. */
export function namespaceOf({ root }: Scope, key: Uint8Array): string | undefined {
  const object = parseKey(key, root);
  return object?.resource === 'namespaces' ? object.name : object?.namespace || undefined;
}

/** The namespace that holds all keys with this prefix, if there is one. */
export function namespaceOfPrefix({ root }: Scope, prefix: Uint8Array): string | undefined {
  return parseKey(successor(prefix), root)?.namespace || undefined;
}

/** The scope's keys at a revision, in key order. */
export function scanScope(history: History, scope: Scope, revision: number): AsyncGenerator<KeyValue> {
  const { namespace, range } = scope;
  return namespace === undefined ? scan(history, range, revision) : scanNamespace(history, scope, namespace, revision);
}

/** Jumps from one resource type to the next, and so reads only one key of each type outside the namespace. */
async function* scanNamespace(
  history: History,
  scope: Scope,
  name: string,
  revision: number,
): AsyncGenerator<KeyValue> {
  const namespaces = namespaceKey(scope, '');
  let { key } = scope.range;
  for (;;) {
    const [next] = await history.read({ key, rangeEnd: scope.range.rangeEnd }, revision, 1);
    if (next === undefined) return;
    const type = next.key.subarray(0, resourcePrefixLength(next.key, scope.root));
    key = type.length === 0 ? successor(next.key) : withPrefix(type).rangeEnd;
    if (equalBytes(type, namespaces)) {
      const namespace = await keyAt(history, namespaceKey(scope, name), revision);
      if (namespace !== undefined) yield namespace;
    } else if (type.length > 0) {
      yield* scan(history, withPrefix(concatBytes(type, utf8Encode(`${name}/`))), revision);
    }
  }
}
