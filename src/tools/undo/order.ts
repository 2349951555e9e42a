/**
 * Orders the steps so that the controllers, which keep running, do not work against the undo.
 *
 * - The garbage collector deletes a dependent whose owner is missing, so owners come first.
 * - A controller creates a dependent that is missing, so an owner and its dependents form a group, for one txn.
 * - Workloads and custom resources come after the Secrets and volume claims that they would otherwise replace.
 *
 * The owners of an encrypted object are unknown, but are almost always older. Such an object, and one whose owner may be
 * encrypted, is therefore written among the workloads, in the order of creation. Claims and volumes still come first.
 */
import { DEFINITIONS, NAMESPACES } from './containers.ts';
import { isNamespaceDefault, isOpaque, isStorage } from './objects.ts';
import type { Step } from './step.ts';

const WORKLOADS = [
  'cronjobs',
  'daemonsets',
  'deployments',
  'jobs',
  'pods',
  'replicasets',
  'replicationcontrollers',
  'statefulsets',
];

/** `removesFirst` frees the space that the writes need under a quota. Running controllers would refill it. */
export function orderSteps(steps: readonly Step[], removesFirst: boolean): Step[][] {
  const writes = steps.filter(({ action }) => action !== 'remove');
  const hasOpaque = writes.some(({ object, value }) => object !== undefined && value !== undefined && isOpaque(value));
  const rank = (step: Step): number => rankOf(step, hasOpaque);
  writes.sort((a, b) => rank(a) - rank(b) || a.createRevision - b.createRevision);
  const removals = steps
    .filter(({ action }) => action === 'remove')
    .sort((a, b) => b.createRevision - a.createRevision)
    .map((step) => [step]);
  return removesFirst ? [...removals, ...groupByOwner(writes)] : [...groupByOwner(writes), ...removals];
}

function rankOf({ object }: Step, hasOpaque: boolean): number {
  const resource = object?.resource ?? '';
  if (resource === NAMESPACES) return 0;
  if (resource === DEFINITIONS) return 1;
  if (isStorage(object)) return 2;
  if (hasOpaque && object?.metadata?.owners.length !== 0) return 3;
  return WORKLOADS.includes(resource) || resource.includes('.') ? 3 : 2;
}

/** Keeps the order of the steps without owners. Each other step joins the group of its last owner. */
function groupByOwner(steps: readonly Step[]): Step[][] {
  const ids = new Set(steps.flatMap(idsOf));
  const dependents = new Map<string, Step[]>();
  /** The owners that each dependent still waits for. */
  const waiting = new Map<Step, Set<string>>();
  for (const step of steps) {
    const owners = new Set(ownerIdsOf(step).filter((id) => ids.has(id)));
    if (owners.size > 0) waiting.set(step, owners);
    for (const id of owners) {
      if (!dependents.has(id)) dependents.set(id, []);
      dependents.get(id)?.push(step);
    }
  }
  const groups = steps.filter((step) => !waiting.has(step)).map((step) => [step]);
  for (const group of groups) {
    // The loop also visits the steps that it appends.
    for (const owner of group) {
      for (const id of idsOf(owner)) {
        for (const dependent of dependents.get(id) ?? []) {
          const owners = waiting.get(dependent);
          owners?.delete(id);
          if (owners?.size === 0 && waiting.delete(dependent)) group.push(dependent);
        }
      }
    }
  }
  // Only cycles of owners remain.
  return waiting.size === 0 ? groups : [...groups, [...waiting.keys()]];
}

/** A namespace also goes by its name, because it counts as the owner of its default objects. */
function idsOf({ object }: Step): string[] {
  const uid = object?.metadata === undefined ? [] : [object.metadata.uid];
  return object?.resource === 'namespaces' ? [...uid, `namespace ${object.name}`] : uid;
}

function ownerIdsOf({ object }: Step): string[] {
  const uids = object?.metadata?.owners.map(({ uid }) => uid) ?? [];
  return object !== undefined && isNamespaceDefault(object) ? [...uids, `namespace ${object.namespace}`] : uids;
}
