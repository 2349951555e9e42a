/** Plans an undo. Planning only reads. */
import { safeText } from '../base/key-text.ts';
import { compareStates, type UndoRequest } from './compare.ts';
import { keyAt, NOW } from './history.ts';
import { lostVolumes, reusedAddresses, written } from './losses.ts';
import { isOpaque, isTerminating } from './objects.ts';
import { orderSteps } from './order.ts';
import { revisionBeforeTermination } from './rewind.ts';
import { defaultAccountKey, namespaceKey, namespaceOfPrefix } from './scope.ts';
import type { Differences, Problem, Step } from './step.ts';

/** All texts are safe to print. */
export interface Plan extends Omit<Differences, 'steps'> {
  /** The revision whose state is restored. It is earlier than the requested one if the namespace was terminating then. */
  readonly revision: number;
  /** In the order of writing. A group belongs in one txn. */
  readonly groups: readonly (readonly Step[])[];
  readonly warnings: readonly string[];
  /** Why the plan must not be applied now. */
  readonly blockers: readonly string[];
  /** Whether the garbage collector may delete recreated objects again, unless it has been restarted. */
  readonly mayHaveOwned: boolean;
}

export async function planUndo(request: UndoRequest): Promise<Plan> {
  const { cluster, history, scope } = request;
  const namespace = scope.namespace ?? namespaceOfPrefix(scope, scope.range.key);
  const { revision, isProven } =
    namespace === undefined
      ? { revision: request.revision, isProven: true }
      : await revisionBeforeTermination(history, scope, namespace, request.revision);
  const differences = await compareStates({ ...request, revision });
  const reused = await reusedAddresses(cluster, scope, differences.steps);
  const steps = differences.steps.filter((step) => !reused.has(step));
  const writes = steps.filter(({ action }) => action !== 'remove');
  const { missing, terminating } = await namespaceStates(request, writes);
  const warnings = [
    ...rewindWarnings(request.revision, revision),
    ...missing.map((name) => `namespace ${safeText(name)} does not exist: --namespace restores it too`),
    ...ownerWarnings(request, writes),
    ...encryptionWarnings(request, writes),
  ];
  return {
    revision,
    groups: orderSteps(steps),
    skipped: differences.skipped,
    problems: [
      ...differences.problems,
      ...reused.values(),
      ...(isProven ? [] : unprovenNamespaces(writes)),
      ...(await lostVolumes(cluster, scope, steps)),
    ],
    warnings,
    blockers: terminating.map(
      (name) =>
        `namespace ${safeText(name)} is still terminating, and its controller would delete the objects again: ` +
        'wait until it is gone, or stop kube-controller-manager and use --namespace with --revert-modified',
    ),
    mayHaveOwned: writes.some((step) => isOpaqueObject(step) || (step.object?.metadata?.owners.length ?? 0) > 0),
  };
}

function rewindWarnings(requested: number, revision: number): string[] {
  if (revision === requested) return [];
  return [
    `the namespace was or may have been terminating at revision ${requested}, so the plan goes back to revision ${revision}`,
  ];
}

function unprovenNamespaces(writes: readonly Step[]): Problem[] {
  const reason =
    'is encrypted, and may have been terminating at that revision: if it does not come back as Active, choose a revision before an earlier update from `quorate history`';
  return written(writes, 'namespaces').map(([{ key }]) => ({ key, reason }));
}

/** Examines the namespaces that the plan writes into, but does not write itself. */
async function namespaceStates(
  { cluster, scope }: UndoRequest,
  writes: readonly Step[],
): Promise<{ missing: string[]; terminating: string[] }> {
  const names = new Set(writes.flatMap(({ object }) => object?.namespace || []));
  for (const [{ object }] of written(writes, 'namespaces')) names.delete(object?.name ?? '');
  const missing: string[] = [];
  const terminating: string[] = [];
  for (const name of names) {
    const live = await keyAt(cluster, namespaceKey(scope, name), NOW);
    if (live === undefined) missing.push(name);
    else if (isTerminating(live.value)) terminating.push(name);
    // An encrypted namespace shows its termination only by the loss of its default ServiceAccount.
    else if (isOpaque(live.value) && live.version > 1 && !(await keyAt(cluster, defaultAccountKey(scope, name), NOW)))
      terminating.push(name);
  }
  return { missing, terminating };
}

function ownerWarnings({ scope }: UndoRequest, writes: readonly Step[]): string[] {
  // The UID of an encrypted owner is unknown, but a namespace's scope includes it.
  if (scope.namespace !== undefined && writes.some(isOpaqueObject)) return [];
  const uids = new Set(writes.map(({ object }) => object?.metadata?.uid));
  const orphans = writes.filter(({ action, object }) => {
    const owners = object?.metadata?.owners ?? [];
    return action === 'recreate' && owners.length > 0 && !owners.some(({ uid }) => uids.has(uid));
  });
  const [owner] = orphans[0]?.object?.metadata?.owners ?? [];
  if (owner === undefined) return [];
  return [
    `the owners of ${orphans.length} of the objects are not in the plan, such as ${safeText(`${owner.kind} ${owner.name}`)}: ` +
      'the garbage collector deletes an object again if its owners are gone',
  ];
}

function encryptionWarnings({ scope }: UndoRequest, writes: readonly Step[]): string[] {
  const opaque = writes.filter(isOpaqueObject);
  if (opaque.length === 0) return [];
  const limits = [
    `${opaque.length} of the values are encrypted or compressed, and are written byte for byte: the API server must still have their keys`,
  ];
  if (scope.namespace === undefined)
    limits.push('an encrypted object that was already being deleted at that revision is deleted again');
  if (written(opaque, 'services').length > 0)
    limits.push('encrypted Services cannot be checked for a reused cluster IP or node port');
  if (written(opaque, 'persistentvolumeclaims').length > 0)
    limits.push('encrypted volume claims cannot be checked for a deleted volume');
  return limits;
}

function isOpaqueObject({ object, value }: Step): boolean {
  return object !== undefined && value !== undefined && isOpaque(value);
}
