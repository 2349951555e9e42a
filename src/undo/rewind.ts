/**
 * Finds the state before a Kubernetes deletion began.
 *
 * The API server first sets an object's deletionTimestamp, and removes the key later. An object that is restored with
 * that timestamp is deleted again. A namespace has by then lost some of its objects, so the whole undo moves back.
 */
import type { KeyValue } from '../gen/mvccpb.ts';
import { keyAt, singleKey, type History } from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';
import { defaultAccountKey, namespaceKey, type Scope } from './scope.ts';

/** The last version of an object without a deletionTimestamp. `read` returns its version at a revision, if that is known. */
export async function versionBeforeDeletion(
  kv: KeyValue,
  read: (revision: number) => Promise<KeyValue | undefined>,
): Promise<KeyValue | undefined> {
  let version: KeyValue | undefined = kv;
  while (version !== undefined && isTerminating(version.value)) version = await read(version.modRevision - 1);
  return version;
}

/** Returns `revision`, or the last revision before the namespace began terminating. undefined: that cannot be determined. */
export async function revisionBeforeTermination(
  history: History,
  scope: Scope,
  name: string,
  revision: number,
): Promise<number | undefined> {
  for (let at = revision; ;) {
    const namespace = await keyAt(history, namespaceKey(scope, name), at);
    if (namespace === undefined) return at;
    if (!isOpaque(namespace.value)) {
      if (!isTerminating(namespace.value)) return at;
    } else {
      // The API server writes the deletionTimestamp in an update. The namespace controller then deletes the default
      // ServiceAccount before it writes to the namespace again, so that deletion marks the terminating versions.
      const hasAccount = (await keyAt(history, defaultAccountKey(scope, name), at)) !== undefined;
      if (namespace.version === 1) return hasAccount || at === revision ? at : undefined;
      if (hasAccount && (at < revision || !(await losesAccount(history, scope, name, at)))) return at;
    }
    at = namespace.modRevision - 1;
  }
}

/** Whether the default ServiceAccount is deleted after `revision`, and is not back when the namespace next changes. */
async function losesAccount(history: History, scope: Scope, name: string, revision: number): Promise<boolean> {
  const [namespace, account] = [namespaceKey(scope, name), defaultAccountKey(scope, name)];
  let changedAt: number | undefined;
  const query = { deletions: singleKey(namespace), puts: singleKey(namespace), fromRevision: revision + 1 };
  const { last } = await history.changes(query, (change) => {
    changedAt = change.revision;
    return false;
  });
  return (await keyAt(history, account, changedAt === undefined ? last : changedAt - 1)) === undefined;
}
