/** Finds the claims that the plan keeps, but that the garbage collector would delete because the plan removes their owners. */
import { toBinaryString } from '#core/base/bytes.ts';
import { keyText } from '#core/base/key-text.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { metadataOf, type OwnerReference } from '#core/kubernetes/metadata.ts';
import { ifPermitted, keyAt, NOW, scan, withPrefix } from './history.ts';
import { isDeletedWithClaim, volumeNameOf } from './losses.ts';
import { isOpaque } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { registryKey, scanScope } from './scope.ts';
import type { Findings, Step } from './step.ts';

type Owners = readonly OwnerReference[];

export async function checkOrphanedClaims(
  request: UndoRequest,
  steps: readonly Step[],
  findings: Findings,
): Promise<void> {
  const plan = new Removals(request, steps);
  for (const prefix of plan.claimPrefixes()) {
    if (await ifPermitted(checkClaims(request, plan, prefix, findings).then(() => true))) continue;
    findings.blockers.push(
      `the plan removes objects that may own the claims under ${keyText(prefix)}, and permission to check that is denied: ` +
        `undo as a user who may read ${keyText(request.scope.root)}`,
    );
    return;
  }
}

async function checkClaims(
  request: UndoRequest,
  plan: Removals,
  prefix: Uint8Array,
  findings: Findings,
): Promise<void> {
  let hidden = 0;
  for await (const claim of scan(request.cluster, withPrefix(prefix), NOW)) {
    if (plan.stepOf(claim.key) !== undefined) continue;
    // An unchanged claim cannot name a newer owner.
    if (isOpaque(claim.value) && claim.modRevision > request.revision) hidden++;
    const owners = metadataOf(claim.value)?.owners ?? [];
    // A Pod's ephemeral claim is meant to end with it.
    if (owners.every(({ kind }) => kind === 'Pod') || !(await holdsDeletableData(request, plan, claim))) continue;
    const owner = await plan.removedAncestor(parseKey(claim.key, request.scope.root)?.namespace ?? '', owners);
    if (owner === undefined) continue;
    findings.blockers.push(
      `${keyText(claim.key)} stays, but the plan removes its owner ${keyText(owner)}, so Kubernetes would delete the claim: ` +
        'delete it with kubectl, or name the owner in --exclude',
    );
  }
  if (hidden === 0) return;
  findings.warnings.push(
    `${hidden} of the claims that stay under ${keyText(prefix)} are encrypted and have changed: ` +
      'check with kubectl that the plan removes none of their owners, or Kubernetes deletes them',
  );
}

/** Whether the claim's volume may have the policy Delete, before or after the plan. */
async function holdsDeletableData({ cluster, scope }: UndoRequest, plan: Removals, claim: KeyValue): Promise<boolean> {
  const name = volumeNameOf(claim.value);
  if (name === '') return false;
  const key = registryKey(scope, `persistentvolumes/${name}`);
  const versions = [await keyAt(cluster, key, NOW), plan.stepOf(key)].flatMap((version) => version?.value ?? []);
  return versions.some((volume) => isOpaque(volume) || isDeletedWithClaim(volume));
}

/** The objects that a plan removes, and what depends on them. */
class Removals {
  readonly #request: UndoRequest;
  readonly #steps: ReadonlyMap<string, Step>;
  readonly #byName: ReadonlyMap<string | undefined, readonly Step[]>;
  /** Claims come in the order of their namespaces, so one namespace's owners are enough. */
  #owned: { namespace: string; ownersByUid: Map<string, Owners> } | undefined;

  constructor(request: UndoRequest, steps: readonly Step[]) {
    this.#request = request;
    this.#steps = new Map(steps.map((step) => [toBinaryString(step.key), step]));
    const removals = steps.filter(({ action, object }) => action === 'remove' && object !== undefined);
    this.#byName = Map.groupBy(removals, ({ object }) => object?.name);
  }

  stepOf(key: Uint8Array): Step | undefined {
    return this.#steps.get(toBinaryString(key));
  }

  /** An owner is in the namespace of its dependent, or in none. */
  claimPrefixes(): Uint8Array[] {
    const namespaces = new Set([...this.#byName.values()].flat().map(({ object }) => object?.namespace));
    const paths = namespaces.has('') ? [''] : Array.from(namespaces, (namespace) => `${namespace}/`);
    return paths.map((path) => registryKey(this.#request.scope, `persistentvolumeclaims/${path}`));
  }

  /** The key of a removed object, if the garbage collector would delete an object with these owners as a result. */
  async removedAncestor(
    namespace: string,
    owners: Owners,
    path: readonly string[] = [],
  ): Promise<Uint8Array | undefined> {
    let ancestor: Uint8Array | undefined;
    for (const owner of owners) {
      if (path.includes(owner.uid)) return undefined;
      ancestor =
        this.#keyOf(namespace, owner) ??
        (await this.removedAncestor(namespace, await this.#ownersOf(namespace, owner.uid), [...path, owner.uid]));
      if (ancestor === undefined) return undefined;
    }
    return ancestor;
  }

  #keyOf(namespace: string, { name, uid, kind }: OwnerReference): Uint8Array | undefined {
    // The key of an encrypted object shows its name, and the plural of its kind.
    const stem = kind.toLowerCase().slice(0, -1);
    return this.#byName
      .get(name)
      ?.find(({ object }) =>
        object?.metadata === undefined
          ? [namespace, ''].includes(object?.namespace ?? '') && object?.resource.startsWith(stem)
          : object.metadata.uid === uid,
      )?.key;
  }

  async #ownersOf(namespace: string, uid: string): Promise<Owners> {
    const { cluster, scope } = this.#request;
    if (this.#owned?.namespace !== namespace) {
      this.#owned = { namespace, ownersByUid: new Map() };
      for await (const live of scanScope(cluster, { ...scope, namespaces: [namespace] }, NOW)) {
        const object = metadataOf(this.stepOf(live.key)?.value ?? live.value);
        if (object !== undefined) this.#owned.ownersByUid.set(object.uid, object.owners);
      }
    }
    return this.#owned.ownersByUid.get(uid) ?? [];
  }
}
