/** Follows owner references through the cluster as a plan would leave it. */
import { concatBytes, toBinaryString } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { resourceName } from '#core/kubernetes/key.ts';
import { metadataOf, type OwnerReference } from '#core/kubernetes/metadata.ts';
import { keyAt, NOW } from './history.ts';
import { isOpaque } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { resourceTypes } from './scope.ts';
import type { Step } from './step.ts';

/** The key of a removed object; `hidden` if an encrypted owner may depend on one; undefined if an owner stays. */
type Ancestor = Uint8Array | 'hidden' | undefined;

export class Ownership {
  /** The steps after which a live object's UID no longer exists. */
  readonly removals: readonly Step[];
  readonly #request: UndoRequest;
  readonly #steps: ReadonlyMap<string, Step>;
  readonly #removedByUid: ReadonlyMap<string | undefined, Step>;
  readonly #ancestorsByUid = new Map<string, Ancestor>();
  #types: Uint8Array[] | undefined;

  constructor(request: UndoRequest, steps: readonly Step[]) {
    this.removals = steps.filter(isRemoval);
    this.#request = request;
    this.#steps = new Map(steps.map((step) => [toBinaryString(step.key), step]));
    const removed = this.removals.filter(({ action }) => action === 'remove');
    this.#removedByUid = new Map(removed.map((step) => [step.object?.metadata?.uid, step]));
  }

  stepOf(key: Uint8Array): Step | undefined {
    return this.#steps.get(toBinaryString(key));
  }

  /** Why the garbage collector would delete an object with these owners. It does so once all of them are gone. */
  async removedAncestor(namespace: string, owners: readonly OwnerReference[]): Promise<Ancestor> {
    let found: Ancestor;
    for (const owner of owners) {
      if (!this.#ancestorsByUid.has(owner.uid)) {
        // The first entry ends a cycle of owners.
        this.#ancestorsByUid.set(owner.uid, undefined);
        this.#ancestorsByUid.set(owner.uid, await this.#ancestorOf(namespace, owner));
      }
      const ancestor = this.#ancestorsByUid.get(owner.uid);
      if (ancestor === undefined) return undefined;
      if (found !== 'hidden') found = ancestor;
    }
    return found;
  }

  async #ancestorOf(namespace: string, owner: OwnerReference): Promise<Ancestor> {
    const removed = this.#removedByUid.get(owner.uid);
    if (removed !== undefined) return removed.key;
    const live = await this.#find(namespace, owner);
    if (live === undefined) return undefined;
    const step = this.stepOf(live.key);
    // Without the UID of a replaced object, the reference may as well name the one that the plan restores.
    if (step !== undefined && isRemoval(step)) return step.replacesObject && isOpaque(live.value) ? 'hidden' : step.key;
    const value = step?.value ?? live.value;
    if (!isOpaque(value)) return this.removedAncestor(namespace, metadataOf(value)?.owners ?? []);
    return step === undefined && live.modRevision > this.#request.revision ? 'hidden' : undefined;
  }

  async #find(namespace: string, owner: OwnerReference): Promise<KeyValue | undefined> {
    const { cluster, scope } = this.#request;
    const { name, uid } = owner;
    this.#types ??= await Array.fromAsync(resourceTypes(cluster, scope, NOW));
    for (const type of possibleTypes(this.#types, scope.root, owner)) {
      for (const path of [`${namespace}/${name}`, name]) {
        const live = await keyAt(cluster, concatBytes(type, utf8Encode(path)), NOW);
        if (live !== undefined && (isOpaque(live.value) || metadataOf(live.value)?.uid === uid)) return live;
      }
    }
    return undefined;
  }
}

/**
 * The types that may hold the owner, the likeliest first. A key has the plural of the owner's kind, which for a
 * built-in type changes at most the last letter. A custom resource may have any plural, but its key also has the group.
 */
function possibleTypes(types: readonly Uint8Array[], root: Uint8Array, owner: OwnerReference): Uint8Array[] {
  const [stem, group] = [owner.kind.toLowerCase().slice(0, -1), owner.apiVersion.split('/')[0]];
  const hasStem = (type: Uint8Array): boolean => resourceName(type, root).startsWith(stem);
  const inGroup = types.filter((type) => resourceName(type, root).split('.').slice(1).join('.') === group);
  return [...new Set([...inGroup.filter(hasStem), ...inGroup, ...types.filter(hasStem)])];
}

function isRemoval({ action, object, replacesObject }: Step): boolean {
  return object !== undefined && (action === 'remove' || replacesObject);
}
