/** Finds bulk deletions in a history, for the operator to choose from: of namespaces, and of many keys with one prefix. */
import { copyBytes, equalBytes, toBinaryString } from '../base/bytes.ts';
import type { KeyValue } from '../gen/mvccpb.ts';
import { parseKey, resourcePrefixLength } from '../kubernetes/key.ts';
import { metadataOf } from '../kubernetes/metadata.ts';
import { inRange, withPrefix, type Change, type History, type RevisionSpan } from './history.ts';
import { isOpaque } from './objects.ts';
import { defaultAccountKey, namespaceKey, namespaceOf, namespaceOfPrefix, type Scope } from './scope.ts';

interface Extent {
  /** The revision that began the deletion. The state to restore is the one before it. */
  readonly first: number;
  last: number;
  keys: number;
  readonly timeMs: number | undefined;
}

interface NamespaceDeletion extends Extent {
  readonly namespace: string;
  isFinished: boolean;
}

interface PrefixDeletion extends Extent {
  /** The longest prefix that the keys share. */
  prefix: Uint8Array;
  /** The deletion that this one was split from, if that is too small to be listed by itself. */
  readonly smallStart: PrefixDeletion | undefined;
}

export type Deletion = NamespaceDeletion | PrefixDeletion;

export const BULK_KEYS_MIN = 10;
export const DELETIONS_MAX = 20;
/** Deletions that are further apart are listed separately. */
const GAP_REVISIONS_MAX = 1000;
const OPEN_PREFIXES_MAX = 10_000;
/** Controllers delete these all the time. */
const ROUTINE = ['pods', 'events', 'endpointslices'];
const SLASH = 0x2f;

/** The newest DELETIONS_MAX deletions in the scope, oldest first. */
export async function findDeletions(
  history: History,
  scope: Scope,
): Promise<{ deletions: Deletion[]; span: RevisionSpan }> {
  const finder = new DeletionFinder(scope);
  const namespaces = withPrefix(namespaceKey(scope, ''));
  const puts = inRange(scope.range, namespaces.key) ? namespaces : undefined;
  const span = await history.changes({ deletions: scope.range, puts }, (change) => finder.add(change));
  return { deletions: finder.finish(), span };
}

class DeletionFinder {
  readonly #scope: Scope;
  #found: Deletion[] = [];
  readonly #terminating = new Map<string, NamespaceDeletion>();
  /**
   * The last update of each encrypted namespace. It counts as the beginning once the default ServiceAccount goes. Only
   * Pods are deleted earlier, and the undo itself finds the exact revision.
   */
  readonly #suspected = new Map<string, NamespaceDeletion>();
  /** By resource type or first path segment. The one that was extended longest ago comes first. */
  readonly #open = new Map<string, PrefixDeletion>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  add(change: Change): void {
    const name = namespaceOf(this.#scope, change.key);
    if (this.#scope.namespace !== undefined && name !== this.#scope.namespace) return;
    if (change.current !== undefined) {
      if (name !== undefined) this.#namespaceWritten(name, change, change.current.value);
    } else if (name === undefined || !this.#deletedWithNamespace(name, change)) {
      this.#deletedByItself(change);
    }
  }

  finish(): Deletion[] {
    for (const deletion of [...this.#terminating.values(), ...this.#open.values()]) this.#keep(deletion);
    // An encrypted namespace loses some keys before its deletion is recognised.
    const isPartOf = ({ prefix, first }: PrefixDeletion, other: Deletion): boolean =>
      'namespace' in other &&
      other.first < first &&
      first <= other.last &&
      other.namespace === namespaceOfPrefix(this.#scope, prefix);
    return this.#found
      .filter((each) => !('prefix' in each && this.#found.some((other) => isPartOf(each, other))))
      .slice(-DELETIONS_MAX);
  }

  #namespaceWritten(namespace: string, { revision, timeMs }: Change, value: Uint8Array): void {
    const seconds = metadataOf(value)?.deletionSeconds;
    const begun = { namespace, first: revision, last: revision, keys: 0, isFinished: false };
    if (isOpaque(value)) this.#suspected.set(namespace, { ...begun, timeMs });
    else if (seconds === undefined) this.#terminating.delete(namespace);
    else if (!this.#terminating.has(namespace)) this.#terminating.set(namespace, { ...begun, timeMs: seconds * 1000 });
  }

  /** Returns whether the key went because its namespace was terminating. */
  #deletedWithNamespace(name: string, { key, revision }: Change): boolean {
    const suspected = this.#suspected.get(name);
    if (suspected !== undefined && equalBytes(key, defaultAccountKey(this.#scope, name)))
      this.#terminating.set(name, suspected);
    const deletion = this.#terminating.get(name);
    for (const each of new Set([suspected, deletion])) {
      if (each === undefined) continue;
      each.keys++;
      each.last = revision;
    }
    if (equalBytes(key, namespaceKey(this.#scope, name))) {
      this.#suspected.delete(name);
      this.#terminating.delete(name);
      if (deletion !== undefined) this.#keep({ ...deletion, isFinished: true });
    }
    return deletion !== undefined;
  }

  #deletedByItself({ key, revision, previous, timeMs }: Change): void {
    const { root } = this.#scope;
    if ((previous?.lease ?? 0n) !== 0n || ROUTINE.includes(parseKey(key, root)?.resource ?? '')) return;
    for (const [group, deletion] of this.#open) {
      if (revision - deletion.last <= GAP_REVISIONS_MAX && this.#open.size < OPEN_PREFIXES_MAX) break;
      this.#close(group);
    }
    const group = toBinaryString(key.subarray(0, resourcePrefixLength(key, root) || key.indexOf(SLASH, 1) + 1));
    const open = this.#open.get(group);
    // The state before the open deletion lacks a key that was written since.
    if (open !== undefined && previous !== undefined && lastOwnWrite(previous) >= open.first) this.#close(group);
    const deletion = this.#open.get(group) ?? {
      prefix: copyBytes(key),
      first: revision,
      last: revision,
      keys: 0,
      timeMs,
      smallStart: open !== undefined && open.keys < BULK_KEYS_MIN ? { ...open, smallStart: undefined } : undefined,
    };
    const differsAt = deletion.prefix.findIndex((byte, at) => byte !== key[at]);
    if (differsAt !== -1)
      deletion.prefix = deletion.prefix.subarray(0, key.subarray(0, differsAt).lastIndexOf(SLASH) + 1 || differsAt);
    deletion.keys++;
    deletion.last = revision;
    this.#open.delete(group);
    this.#open.set(group, deletion);
  }

  #close(group: string): void {
    this.#keep(this.#open.get(group) as PrefixDeletion);
    this.#open.delete(group);
  }

  #keep(deletion: Deletion): void {
    if ('prefix' in deletion && deletion.keys < BULK_KEYS_MIN) return;
    const start = 'prefix' in deletion ? (deletion.smallStart ?? []) : [];
    // Twice the number, because finish() drops some.
    this.#found = [this.#found, start, deletion]
      .flat()
      .sort((a, b) => a.first - b.first)
      .slice(-2 * DELETIONS_MAX);
  }
}

/** The last revision that wrote the key and is known not to be part of its deletion. Only a readable object shows that of an update. */
function lastOwnWrite({ value, createRevision, modRevision }: KeyValue): number {
  const metadata = metadataOf(value);
  return metadata !== undefined && metadata.deletionSeconds === undefined ? modRevision : createRevision;
}
