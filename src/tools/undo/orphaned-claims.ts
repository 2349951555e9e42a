/** Finds the claims that a plan keeps, but that the garbage collector would delete because the plan removes their owners. */
import { keyText } from '#core/base/key-text.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { metadataOf } from '#core/kubernetes/metadata.ts';
import { ifPermitted, keyAt, NOW, scan, withPrefix } from './history.ts';
import { isDeletedWithClaim, volumeNameOf } from './losses.ts';
import { CLAIMS, VOLUMES } from './newer-objects.ts';
import { isOpaque } from './objects.ts';
import { Ownership } from './ownership.ts';
import type { UndoRequest } from './request.ts';
import { registryKey } from './scope.ts';
import type { Findings, Step } from './step.ts';

export async function checkOrphanedClaims(
  request: UndoRequest,
  steps: readonly Step[],
  findings: Findings,
): Promise<void> {
  const ownership = new Ownership(request, steps);
  // An owner is in the namespace of its dependent, or in none.
  const namespaces = new Set(ownership.removals.map(({ object }) => object?.namespace));
  for (const path of namespaces.has('') ? [''] : Array.from(namespaces, (namespace) => `${namespace}/`)) {
    const prefix = registryKey(request.scope, `${CLAIMS}${path}`);
    if (await ifPermitted(checkClaims(request, ownership, prefix, findings).then(() => true))) continue;
    // Another application may keep its keys under the root.
    const isKubernetes = ownership.removals.some(({ object }) => object?.metadata?.uid);
    (isKubernetes ? findings.blockers : findings.warnings).push(
      `the plan removes objects that may own the claims under ${keyText(prefix)}, and permission to check that is denied: ` +
        `undo as a user who may read ${keyText(request.scope.root)}`,
    );
    return;
  }
}

async function checkClaims(
  request: UndoRequest,
  ownership: Ownership,
  prefix: Uint8Array,
  findings: Findings,
): Promise<void> {
  let hidden = 0;
  for await (const { key, value, modRevision } of scan(request.cluster, withPrefix(prefix), NOW)) {
    const step = ownership.stepOf(key);
    if (step?.action === 'remove') continue;
    const claim = step?.value ?? value;
    // An unchanged or reverted claim cannot name a newer owner.
    if (step === undefined && isOpaque(claim) && modRevision > request.revision) hidden++;
    const owners = metadataOf(claim)?.owners ?? [];
    // A Pod's ephemeral claim is meant to end with it.
    if (owners.every(({ kind }) => kind === 'Pod')) continue;
    const owner = await ownership.removedAncestor(parseKey(key, request.scope.root)?.namespace ?? '', owners);
    if (owner === undefined || !(await holdsDeletableData(request, ownership, claim))) continue;
    if (owner === 'hidden') hidden++;
    else
      findings.blockers.push(
        `${keyText(key)} stays, but the plan removes its owner ${keyText(owner)}, so Kubernetes would delete the claim: ` +
          'delete it with kubectl, or name the owner in --exclude',
      );
  }
  if (hidden === 0) return;
  findings.warnings.push(
    `encryption hides the owners of ${hidden} of the claims that stay under ${keyText(prefix)}: ` +
      'check with kubectl that the plan removes none of those owners, or Kubernetes deletes the claims',
  );
}

/** Whether the claim's volume may be deleted with it, before or after the plan. */
async function holdsDeletableData(request: UndoRequest, ownership: Ownership, claim: Uint8Array): Promise<boolean> {
  const name = volumeNameOf(claim);
  if (name === '') return false;
  const key = registryKey(request.scope, `${VOLUMES}${name}`);
  const versions = [await keyAt(request.cluster, key, NOW), ownership.stepOf(key)];
  return versions
    .flatMap((version) => version?.value ?? [])
    .some((volume) => isOpaque(volume) || isDeletedWithClaim(volume));
}
