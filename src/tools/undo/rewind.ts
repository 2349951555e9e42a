/**
 * Finds the state before a Kubernetes deletion began.
 *
 * The API server first sets an object's deletionTimestamp, and removes the key later. An object that is restored with
 * that timestamp is deleted again. A container has by then lost some of its contents, so the whole undo moves back.
 */
import { EMPTY } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { containerKey, NAMESPACES, type Container } from './containers.ts';
import {
  detached,
  ifKept,
  keyAt,
  scan,
  versionIfHeld,
  versionIfKept,
  withPrefix,
  type History,
  type RevisionSpan,
} from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';
import { defaultAccountKey, registryKey, scanScope } from './scope.ts';

/** An API server admits a create from its cached namespace, so one can land this long after a termination began. */
const IN_FLIGHT_REVISIONS = 1000;

/** Receives each version with a deletionTimestamp that the search passes. */
type Visitor = (terminating: KeyValue) => void;

/** The last version without a deletionTimestamp; if that is not at hand, the oldest one that is. */
export async function versionBeforeDeletion(history: History, kv: KeyValue, visit?: Visitor): Promise<KeyValue> {
  for (let version = kv; ;) {
    if (!isTerminating(version.value)) return version;
    visit?.(version);
    const earlier = await versionIfHeld(history, kv.key, version.modRevision - 1);
    if (!earlier) return version;
    version = detached(earlier);
  }
}

/** The same for many objects, in any order. It rebuilds earlier states as needed, from the newest to the oldest. */
export async function versionsBeforeDeletion(
  history: History,
  kvs: readonly KeyValue[],
  visit: Visitor,
): Promise<KeyValue[]> {
  const done: KeyValue[] = [];
  for (let pending = kvs; ;) {
    const stuck: KeyValue[] = [];
    for (const kv of pending) {
      const version = await versionBeforeDeletion(history, kv, visit);
      (isTerminating(version.value) && version.version > 1 ? stuck : done).push(version);
    }
    const [newest, ...older] = stuck.sort((a, b) => b.modRevision - a.modRevision);
    const earlier = newest && (await versionIfKept(history, newest.key, newest.modRevision - 1));
    if (earlier === undefined) return [...done, ...stuck];
    pending = [detached(earlier), ...older];
  }
}

/** An encrypted namespace shows its termination only by the loss of its default ServiceAccount. */
export async function showsTermination(
  history: History,
  root: Uint8Array,
  container: Container,
  revision: number,
): Promise<boolean> {
  const kv = await keyAt(history, containerKey(root, container), revision);
  if (kv === undefined || !isOpaque(kv.value)) return kv !== undefined && isTerminating(kv.value);
  if (container.resource !== NAMESPACES || kv.version === 1) return false;
  return (await keyAt(history, defaultAccountKey({ root }, container.name), revision)) === undefined;
}

export interface Rewound {
  /** The requested revision, or the last one before the container began terminating. */
  readonly revision: number;
  /** False if the container is encrypted, and the history does not show whether it was terminating at `revision`. */
  readonly isProven: boolean;
}

/** `precedesUpdate`: the caller knows that the revision after the requested one updated the container. */
export async function revisionBeforeTermination(
  history: History,
  root: Uint8Array,
  container: Container,
  requested: number,
  precedesUpdate = false,
): Promise<Rewound> {
  const key = containerKey(root, container);
  for (let revision = requested; ;) {
    const kv = await keyAt(history, key, revision);
    if (kv === undefined) return { revision, isProven: true };
    if (!(await showsTermination(history, root, container, revision))) {
      if (!isOpaque(kv.value) || kv.version === 1) return { revision, isProven: true };
      if (container.resource !== NAMESPACES) return { revision, isProven: false };
      const activity = await activityUnder(history, root, container.name, { first: kv.modRevision, last: revision });
      if (activity === 'late create') return { revision, isProven: true };
      if (activity === 'early create') {
        // The namespace controller acts on the Pods or the ServiceAccount before it updates the namespace.
        const next = await versionIfHeld(history, key, revision + 1);
        return { revision, isProven: precedesUpdate || revision !== requested || next?.modRevision === revision + 1 };
      }
      // An update from before the last compaction is probably an edit, and going back that far would restore stale objects.
      if ((await versionIfHeld(history, key, kv.modRevision - 1)) === undefined) return { revision, isProven: false };
    }
    revision = kv.modRevision - 1;
  }
}

/**
 * The evidence that one version of an encrypted namespace was active. A terminating namespace accepts no new objects
 * but those in flight. An early create therefore does not count if all Pods were deleted or updated too, which is how a
 * termination begins.
 */
async function activityUnder(
  history: History,
  root: Uint8Array,
  name: string,
  { first, last }: RevisionSpan,
): Promise<'late create' | 'early create' | 'none'> {
  let hasCreate = false;
  for await (const { createRevision } of scanScope(history, { root, prefix: EMPTY, namespaces: [name] }, last)) {
    if (createRevision > first + IN_FLIGHT_REVISIONS) return 'late create';
    hasCreate ||= createRevision > first;
  }
  if (!hasCreate) return 'none';
  const pods = withPrefix(registryKey({ root }, `pods/${name}/`));
  for await (const { modRevision } of scan(history, pods, last)) {
    if (modRevision < first) return 'early create';
  }
  const hadPods = history.isAtHand(first) ? await ifKept(history.read(pods, first, 1)) : undefined;
  return hadPods?.length === 0 ? 'early create' : 'none';
}
