/** Searches a history for deletions, for the operator to choose from. */
import { copyBytes, EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { parseKey, resourcePrefixLength } from '#core/kubernetes/key.ts';
import type { Roots } from '#core/kubernetes/roots.ts';
import { containerPrefixes } from './containers.ts';
import { deleteEvent, type DeleteEvent } from './delete-event.ts';
import { findRoots } from './find-roots.ts';
import { groupEvents, type Deletion } from './grouping.ts';
import {
  ifPermitted,
  keyAt,
  NOW,
  widestReadable,
  withPrefix,
  type Change,
  type Cluster,
  type History,
  type RevisionSpan,
} from './history.ts';
import { isOpaque, isTerminating, routineReason } from './objects.ts';
import { defaultAccountKey, inScope, isEverything, narrower, scanScope, underRoot, type Keys } from './scope.ts';
import { TerminationTracker, type Termination } from './terminations.ts';

export interface Search {
  readonly cluster: Cluster;
  readonly history: History;
  readonly keys: Keys;
  /** The search adds the roots that it comes across. */
  readonly roots: Roots;
  readonly eventsMax?: number;
}

export interface Found {
  /** Oldest first. */
  readonly deletions: readonly Deletion[];
  readonly span: RevisionSpan;
  /** The objects that a finalizer holds, but whose deletion did not begin in the span. */
  readonly heldEarlier: readonly Uint8Array[];
  /** The number of encrypted objects in scope. Whether a finalizer holds them is unknown. */
  readonly opaqueObjects: number;
  /** The number of deletes before the span that did not fit in memory. */
  readonly dropped: number;
}

interface Recorded {
  readonly events: readonly DeleteEvent[];
  readonly terminations: readonly Termination[];
  readonly span: RevisionSpan;
  readonly dropped: number;
}

export const BULK_KEYS_MIN = 10;
/** Beyond this, the older half is dropped, and the span says so. */
const EVENTS_MAX = 1_000_000;
/** Kubernetes deletes many of these in normal operation. */
const SHORT_LIVED = ['pods', 'endpoints', 'endpointslices', 'ipaddresses'];

export async function findDeletions(given: Search): Promise<Found> {
  const { cluster, roots } = given;
  // A user who may read only one root can still search for its namespaces.
  const keys =
    given.keys.namespaces.length === 0
      ? given.keys
      : { ...given.keys, prefix: await widestReadable(cluster, [EMPTY], roots.given) };
  const search = { ...given, keys };
  await findRoots(cluster, NOW, keys.prefix, roots);
  const { held, opaqueObjects } = await heldObjects(search);
  for (;;) {
    const known = roots.all;
    const { events, terminations, span, dropped } = await record(search, held);
    // The history has revealed a root whose containers were not followed.
    if (roots.all !== known) continue;
    const deletions = groupEvents(events, await confirmed(search, terminations), keys, span.first);
    for (const { key, isHeld } of events) if (isHeld) held.delete(key);
    return { deletions, span, dropped, opaqueObjects, heldEarlier: Array.from(held.keys(), fromBinaryString) };
  }
}

/** Whether a deletion is worth listing among those of the whole store. */
export function isBulk({ termination, events, dependents = [], selector, root }: Deletion): boolean {
  if (termination !== undefined) return true;
  const [event, ...others] = [...events, ...dependents].filter(({ isRoutine }) => !isRoutine);
  if (event === undefined || others.length + 1 < BULK_KEYS_MIN) return false;
  if (root === undefined || selector.first === selector.last) return true;
  return !SHORT_LIVED.includes(parseKey(fromBinaryString(event.key), root)?.resource ?? '');
}

/** By key: the create revision, and the prefix of the object's type. */
type Held = Map<string, { readonly createRevision: number; readonly type: Uint8Array }>;

/** The objects that are being deleted now. Finding them takes a scan, so a search of the whole store omits it. */
async function heldObjects({ cluster, keys, roots }: Search): Promise<{ held: Held; opaqueObjects: number }> {
  let opaqueObjects = 0;
  const held: Held = new Map();
  for (const root of isEverything(keys) ? [] : roots.all) {
    if (narrower(root, keys.prefix) === undefined) continue;
    for await (const kv of scanScope(cluster, underRoot(keys, root), NOW)) {
      const type = kv.key.subarray(0, resourcePrefixLength(kv.key, root));
      if (type.length === 0 || routineReason(root, kv) !== undefined) continue;
      if (isOpaque(kv.value)) opaqueObjects++;
      if (!isTerminating(kv.value)) continue;
      held.set(toBinaryString(kv.key), { createRevision: kv.createRevision, type: copyBytes(type) });
    }
  }
  return { held, opaqueObjects };
}

async function record({ history, keys, roots, eventsMax = EVENTS_MAX }: Search, held: Held): Promise<Recorded> {
  const followed = [...roots.all.flatMap(containerPrefixes), ...Array.from(held.values(), ({ type }) => type)];
  const prefixes = new Set(followed.flatMap((prefix) => narrower(prefix, keys.prefix) ?? []).map(toBinaryString));
  const puts = Array.from(prefixes, (prefix) => withPrefix(fromBinaryString(prefix)));
  const tracker = new TerminationTracker();
  let events: DeleteEvent[] = [];
  let firstKept = 0;
  let seen = 0;
  const span = await history.changes({ deletions: withPrefix(keys.prefix), puts }, (change) => {
    const { key, current, previous } = change;
    if (previous !== undefined) roots.learn(previous);
    const root = roots.of(key);
    if (root === undefined ? keys.namespaces.length > 0 : !inScope({ ...keys, root }, key)) return;
    if (root !== undefined) tracker.add(root, change);
    if (current !== undefined && !beginsHeldDeletion(change, held)) return;
    seen++;
    if (change.revision >= firstKept) events.push(deleteEvent(change, root));
    const middle = events.length > eventsMax ? events[eventsMax >> 1]?.revision : undefined;
    if (middle === undefined) return;
    firstKept = middle + 1;
    events = events.filter(({ revision }) => revision > middle);
  });
  return {
    events,
    terminations: tracker.finish(),
    span: { ...span, first: Math.max(span.first, firstKept) },
    dropped: seen - events.length,
  };
}

function beginsHeldDeletion({ key, current, previous }: Change, held: Held): boolean {
  if (current === undefined || held.get(toBinaryString(key))?.createRevision !== current.createRevision) return false;
  return isTerminating(current.value) && previous !== undefined && !isTerminating(previous.value);
}

/** Drops the encrypted namespaces that only lost their default ServiceAccount, and have one again. */
async function confirmed({ cluster }: Search, terminations: readonly Termination[]): Promise<Termination[]> {
  const kept: Termination[] = [];
  for (const termination of terminations) {
    const account = defaultAccountKey(termination, termination.container.name);
    const isDoubtful = termination.isInferred && termination.last === Infinity;
    if (!isDoubtful || !(await ifPermitted(keyAt(cluster, account, NOW)))) kept.push(termination);
  }
  return kept;
}
