/** Plans an undo. Planning only reads. */
import { toBinaryString } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import { compareStates } from './compare.ts';
import { controllersOf } from './controllers.ts';
import { deletionPairs } from './deleted-keys.ts';
import { statePairs } from './earlier-state.ts';
import { hasAllocations, lostVolumes, reusedAddresses, written } from './losses.ts';
import { removalAdvice } from './newer-objects.ts';
import { isOpaque, isStorage } from './objects.ts';
import { orderSteps } from './order.ts';
import { checkOrphanedClaims } from './orphaned-claims.ts';
import { checkPrerequisites } from './prerequisites.ts';
import type { UndoRequest } from './request.ts';
import type { Findings, Step } from './step.ts';

export interface Plan extends Readonly<Omit<Findings, 'unproven' | 'unusedExclusions'>> {
  /** In the order of writing. A group belongs in one txn. */
  readonly groups: readonly (readonly Step[])[];
  /** Whether the garbage collector may delete recreated objects again, unless it has been restarted. */
  readonly mayHaveOwned: boolean;
  /** For a rewind of Kubernetes objects: the controllers to stop. Safe to print. */
  readonly controllers: readonly string[] | undefined;
  /** What the operator must do once the plan is applied. */
  readonly afterwards: readonly string[];
}

const UNPROVEN =
  'is encrypted, and may have been terminating at that revision: if Kubernetes deletes it again, choose a revision ' +
  'before an earlier update from `quorate history`, and undo without --deletion';
const REPLACED_OWNERS =
  'Restart kube-controller-manager after the undo. Objects are replaced by earlier ones with other UIDs, and until ' +
  'then the Pods and other dependents of the replaced objects keep running unmanaged.';
const ALLOCATIONS =
  'Create no Service for 3 minutes after the undo, or restart one kube-apiserver first. Until it repairs its ' +
  "allocations, it can give a restored Service's node port or cluster IP to another Service.";

export async function planUndo(request: UndoRequest): Promise<Plan> {
  const { cluster, scope, deletion, revision } = request;
  const findings: Findings = {
    revision,
    skipped: new Map(),
    problems: [],
    warnings: [],
    blockers: [],
    related: [],
    unproven: [],
    unusedExclusions: new Set(request.excluded),
  };
  const pairs = deletion === undefined ? statePairs(request, findings) : deletionPairs(request, deletion, findings);
  const differences = await compareStates(request, pairs, findings);
  const reused = await reusedAddresses(cluster, scope, differences);
  const steps = differences.filter((step) => !reused.has(step));
  const writes = steps.filter(({ action }) => action !== 'remove');
  await checkPrerequisites(request, writes, findings);
  await checkOrphanedClaims(request, steps, findings);
  const unproven = new Set(findings.unproven.map(toBinaryString));
  return {
    ...findings,
    groups: orderSteps(steps, request.isRewind),
    controllers: request.isRewind ? await controllersOf(request) : undefined,
    problems: [
      ...findings.problems,
      ...reused.values(),
      ...writes.filter(({ key }) => unproven.has(toBinaryString(key))).map(({ key }) => ({ key, reason: UNPROVEN })),
      ...(await lostVolumes(cluster, scope, steps)),
    ],
    warnings: [
      ...findings.warnings,
      ...Array.from(
        findings.unusedExclusions,
        (prefix) => `--exclude ${keyText(prefix)} has no effect: no selected key has this prefix`,
      ),
      ...(request.isRewind ? [] : ownerWarnings(request, writes)),
      ...encryptionWarnings(request, writes, findings),
    ],
    mayHaveOwned: writes.some((step) => isOpaqueObject(step) || (step.object?.metadata?.owners.length ?? 0) > 0),
    afterwards: [
      ...(!request.isRewind && writes.some(({ replacesObject }) => replacesObject) ? [REPLACED_OWNERS] : []),
      ...(hasAllocations(writes) ? [ALLOCATIONS] : []),
      ...removalAdvice(steps),
    ],
  };
}

function ownerWarnings({ scope }: UndoRequest, writes: readonly Step[]): string[] {
  // The UID of an encrypted owner is unknown, but a namespace's scope includes it.
  if (scope.namespaces.length > 0 && writes.some(isOpaqueObject)) return [];
  const orphans = orphansOf(writes);
  const [owner] = orphans[0]?.object?.metadata?.owners ?? [];
  if (owner === undefined) return [];
  return [
    `the owners of ${orphans.length} of the objects are not in the plan, such as ${safeText(`${owner.kind} ${owner.name}`)}: ` +
      'the garbage collector deletes an object again if its owners are gone',
  ];
}

/** The recreated objects that have owners, but no readable one in the plan. */
function orphansOf(writes: readonly Step[]): Step[] {
  const uids = new Set(writes.map(({ object }) => object?.metadata?.uid));
  return writes.filter(({ action, object }) => {
    const owners = object?.metadata?.owners ?? [];
    return action === 'recreate' && owners.length > 0 && !owners.some(({ uid }) => uids.has(uid));
  });
}

function encryptionWarnings({ scope, isRewind }: UndoRequest, writes: readonly Step[], findings: Findings): string[] {
  const opaque = writes.filter(isOpaqueObject);
  if (opaque.length === 0) return [];
  const limits = [
    `${opaque.length} of the values are encrypted or in an unknown encoding, and are written byte for byte: the API server must still have their keys`,
  ];
  if (!isRewind && (scope.namespaces.length === 0 || findings.hasUncheckedVersions === true))
    limits.push(
      'an encrypted object is deleted again if it had a deletionTimestamp or its owners are gone: undo cannot check that',
    );
  if (written(opaque, 'services').length > 0)
    limits.push('encrypted Services cannot be checked for a reused cluster IP or node port');
  if (written(opaque, 'persistentvolumeclaims').length > 0)
    limits.push(
      'encrypted volume claims cannot be checked for a deleted volume, and are written before any owner: ' +
        'if they have owners, keep kube-controller-manager stopped during the undo',
    );
  if (orphansOf(writes).some(({ object }) => isStorage(object)))
    limits.push(
      'claims and volumes are written before their encrypted owners: keep kube-controller-manager stopped during the undo',
    );
  if (written(opaque, 'persistentvolumes').length > 0)
    limits.push('encrypted volumes cannot be checked for deleted contents');
  return limits;
}

function isOpaqueObject({ object, value }: Step): boolean {
  return object !== undefined && value !== undefined && isOpaque(value);
}
