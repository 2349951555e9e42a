/**
 * Finds the state before a Kubernetes deletion began.
 *
 * The API server first sets an object's deletionTimestamp, and removes the key later. An object that is restored with
 * that timestamp is deleted again. A namespace has by then lost some of its objects, so the whole undo moves back.
 */
import type { KeyValue } from '../gen/mvccpb.ts';
import { keyAt, versionIfHeld, withPrefix, type History } from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';
import { defaultAccountKey, namespaceKey, scanScope, type Scope } from './scope.ts';

/** The last version of an object without a deletionTimestamp. `read` returns its version at a revision, if that is known. */
export async function versionBeforeDeletion(
  kv: KeyValue,
  read: (revision: number) => Promise<KeyValue | undefined>,
): Promise<KeyValue | undefined> {
  let version: KeyValue | undefined = kv;
  while (version !== undefined && isTerminating(version.value)) version = await read(version.modRevision - 1);
  return version;
}

export interface Rewound {
  /** The requested revision, or the last one before the namespace began terminating. */
  readonly revision: number;
  /** False if the namespace is encrypted, and the history does not show whether it was terminating at `revision`. */
  readonly isProven: boolean;
}

/**
 * An encrypted namespace hides its deletionTimestamp, and any of its updates may have set it. A version is known to be
 * active if it is the first one, or if an object was created under it: the API server refuses that during termination.
 */
export async function revisionBeforeTermination(
  history: History,
  scope: Scope,
  name: string,
  requested: number,
): Promise<Rewound> {
  const contents = { ...scope, range: withPrefix(scope.root), namespace: name };
  for (let revision = requested; ;) {
    const namespace = await keyAt(history, namespaceKey(scope, name), revision);
    if (namespace === undefined || (await isActive(history, contents, namespace, revision)))
      return { revision, isProven: true };
    const earlier = namespace.modRevision - 1;
    // An update from before the last compaction is probably an edit, and going back that far would restore stale objects.
    const mayBeActive =
      isOpaque(namespace.value) && (await keyAt(history, defaultAccountKey(scope, name), revision)) !== undefined;
    if (mayBeActive && (await versionIfHeld(history, namespace.key, earlier)) === undefined)
      return { revision, isProven: false };
    revision = earlier;
  }
}

async function isActive(history: History, contents: Scope, namespace: KeyValue, revision: number): Promise<boolean> {
  if (!isOpaque(namespace.value)) return !isTerminating(namespace.value);
  // For the first version, the namespace's own key passes this test.
  for await (const { createRevision } of scanScope(history, contents, revision)) {
    if (createRevision >= namespace.modRevision) return true;
  }
  return false;
}
