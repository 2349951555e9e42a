/**
 * Groups delete events into deletions: a container's termination, one request, or a run of single deletes under one
 * parent path. The selector and the scope of a deletion match its events and no others, apart from routine ones.
 */
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { containerKey, containersOf, NAMESPACES } from './containers.ts';
import { Cascades, type DeleteEvent } from './delete-event.ts';
import { namespaceOf, type Keys } from './scope.ts';
import { DIRECT, type Selector } from './selector.ts';
import type { Termination } from './terminations.ts';

export interface Deletion extends Keys {
  readonly root: Uint8Array | undefined;
  readonly selector: Selector;
  /** In revision order. */
  readonly events: readonly DeleteEvent[];
  readonly termination?: Termination;
  /** What the garbage collector deleted as a result. The selector does not match these. */
  readonly dependents?: readonly DeleteEvent[];
}

type Events = [DeleteEvent, ...DeleteEvent[]];

/** Deletes that are further apart belong to different runs. Only the backup has times. */
const GAP_REVISIONS_MAX = 1000;
const GAP_MS_MAX = 5 * 60_000;

/** `events` are all those of `keys` from revision `first` on, in order. Returns the deletions, oldest first. */
export function groupEvents(
  events: readonly DeleteEvent[],
  terminations: readonly Termination[],
  keys: Keys,
  first: number,
): Deletion[] {
  const requests = Map.groupBy(events, ({ revision }) => revision);
  // The API server deletes one key per request, so a larger request did not end a termination.
  const real = terminations.filter(({ isInferred, last }) => !isInferred || (requests.get(last)?.length ?? 0) <= 1);
  const deletions = terminationDeletions(events, real, first);
  const taken = new Set(deletions.flatMap((deletion) => deletion.events));
  for (const request of requests.values()) {
    if (request.length === 1 || request.every((event) => event.isRoutine || taken.has(event))) continue;
    deletions.push(...requestDeletions(request, keys));
    for (const event of request) taken.add(event);
  }
  const causes = causesOf(events, taken);
  const effects = Map.groupBy(causes.keys(), (event) => causes.get(event));
  const singles = runs(events, (event) => !taken.has(event) && !causes.has(event), keys.prefix);
  return [...deletions, ...singles]
    .map((deletion) => ({ ...deletion, dependents: deletion.events.flatMap((event) => effects.get(event) ?? []) }))
    .sort((a, b) => a.selector.first - b.selector.first);
}

/**
 * Dependents make no deletion of their own, because they must be written together with their owner. Written earlier,
 * they are collected again. Written later, they have been replaced by the owner's controller.
 */
function causesOf(events: readonly DeleteEvent[], taken: ReadonlySet<DeleteEvent>): Map<DeleteEvent, DeleteEvent> {
  const cascades = new Cascades();
  const causes = new Map<DeleteEvent, DeleteEvent>();
  for (const event of events) {
    const cause = taken.has(event) ? undefined : cascades.causeOf(event);
    if (cause !== undefined) causes.set(event, cause);
    cascades.add(event, cause);
  }
  return causes;
}

/** An object whose namespace and definition were both terminating belongs to both deletions. */
function terminationDeletions(
  events: readonly DeleteEvent[],
  terminations: readonly Termination[],
  firstSearched: number,
): Deletion[] {
  const deletions = terminations.map((termination) => {
    const { root, container, last } = termination;
    const first = termination.first || Math.min(firstSearched + 1, last);
    const selection =
      container.resource === NAMESPACES
        ? { prefix: EMPTY, namespaces: [container.name], selector: { first, last } }
        : { prefix: root, namespaces: [], selector: { first, last, only: container.name } };
    return { ...selection, root, termination, events: [] as DeleteEvent[] };
  });
  const byKey = Map.groupBy(deletions, ({ root, termination }) =>
    toBinaryString(containerKey(root, termination.container)),
  );
  for (const event of deletions.length === 0 ? [] : events) {
    const { root, revision } = event;
    const object = root && parseKey(fromBinaryString(event.key), root);
    if (root === undefined || object === undefined) continue;
    for (const container of containersOf(object)) {
      byKey
        .get(toBinaryString(containerKey(root, container)))
        ?.find(({ termination }) => termination.first <= revision && revision <= termination.last)
        ?.events.push(event);
    }
  }
  // A termination that was reverted in time has deleted nothing.
  return deletions.filter((deletion) => deletion.events.length > 0 || deletion.selector.last === Infinity);
}

/** One deletion for each root, because an undo writes under one. Keys outside all roots go with the first. */
function requestDeletions(request: readonly DeleteEvent[], keys: Keys): Deletion[] {
  const firstRoot = request.find(({ root }) => root !== undefined)?.root;
  return Array.from(
    Map.groupBy(request, ({ root }) => root ?? firstRoot),
    ([root, events]): Deletion => {
      const [{ revision }] = events as Events;
      const deletion = { root, events, selector: { first: revision, last: revision } };
      if (root === undefined || keys.namespaces.length === 0)
        return { ...deletion, prefix: sharedPrefix(events as Events, keys.prefix), namespaces: [] };
      const names = new Set(events.flatMap(({ key }) => namespaceOf({ root }, fromBinaryString(key)) ?? []));
      return { ...deletion, prefix: EMPTY, namespaces: [...names] };
    },
  );
}

/**
 * Joins the wanted events into runs. Any other event under the same parent ends a run, so that its selector does not
 * match that event. So does the second delete of a key, because a deletion restores one version of each.
 */
function runs(
  events: readonly DeleteEvent[],
  isWanted: (event: DeleteEvent) => boolean,
  searchedPrefix: Uint8Array,
): Deletion[] {
  const found: Events[] = [];
  const open = new Map<string, { readonly events: Events; readonly keys: Set<string> }>();
  for (const event of events.filter(({ isRoutine }) => !isRoutine)) {
    const parent = parentOf(event.key);
    const run = open.get(parent);
    if (!isWanted(event)) {
      open.delete(parent);
    } else if (run !== undefined && isClose(run.events.at(-1) as DeleteEvent, event) && !run.keys.has(event.key)) {
      run.events.push(event);
      run.keys.add(event.key);
    } else {
      const begun: Events = [event];
      found.push(begun);
      open.set(parent, { events: begun, keys: new Set([event.key]) });
    }
  }
  return found.map((run) => {
    const [{ root, revision: first }] = run;
    const selector = { first, last: run.at(-1)?.revision ?? first, only: run.length > 1 ? DIRECT : undefined };
    return { root, prefix: sharedPrefix(run, searchedPrefix), namespaces: [], selector, events: run };
  });
}

function isClose(earlier: DeleteEvent, later: DeleteEvent): boolean {
  const gapMs = earlier.timeMs === undefined || later.timeMs === undefined ? 0 : later.timeMs - earlier.timeMs;
  return later.revision - earlier.revision <= GAP_REVISIONS_MAX && gapMs <= GAP_MS_MAX;
}

/** With its final slash; empty for a key without a slash. */
export function parentOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}

/** Never wider than the searched prefix, outside of which the events are unknown. */
function sharedPrefix(events: Events, searchedPrefix: Uint8Array): Uint8Array {
  let shared = events[0].key;
  for (const { key } of events) {
    while (!key.startsWith(shared)) shared = shared.slice(0, -1);
  }
  if (events.length > 1) shared = parentOf(shared) || shared;
  return shared.length < searchedPrefix.length ? searchedPrefix : fromBinaryString(shared);
}
