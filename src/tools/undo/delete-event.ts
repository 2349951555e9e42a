/** What undo keeps of a delete, and how it recognises the deletes of the garbage collector. */
import { toBinaryString } from '#core/base/bytes.ts';
import { metadataOf } from '#core/kubernetes/metadata.ts';
import { containerAt } from './containers.ts';
import type { Change } from './history.ts';
import { routineReason } from './objects.ts';

export interface DeleteEvent {
  readonly revision: number;
  /** A binary string, which takes less memory than an array. */
  readonly key: string;
  /** undefined for a key that is not Kubernetes'. */
  readonly root: Uint8Array | undefined;
  readonly timeMs: number | undefined;
  /** Undo would skip the key, so the event alone makes no deletion. */
  readonly isRoutine: boolean;
  /** The event only set a deletionTimestamp, and a finalizer still holds the object. */
  readonly isHeld: boolean;
  /** Only for a readable object that is gone and not routine. */
  readonly object?: { readonly uid: string; readonly ownerUids: readonly string[]; readonly createRevision: number };
}

/** How long after an owner's delete the garbage collector is expected to delete its dependents. */
export const CASCADE_REVISIONS = 10_000;

export function deleteEvent(
  { key, revision, current, previous, timeMs }: Change,
  root: Uint8Array | undefined,
): DeleteEvent {
  const isRoutine = previous !== undefined && routineReason(root, previous) !== undefined;
  const event = { key: toBinaryString(key), revision, root, timeMs, isRoutine, isHeld: current !== undefined };
  if (root === undefined || previous === undefined || isRoutine || event.isHeld) return event;
  const metadata = metadataOf(previous.value);
  if (metadata === undefined) return event;
  // A container is never restored as a dependent, because it would come back empty.
  const ownerUids = containerAt(root, key) === undefined ? metadata.owners.map(({ uid }) => uid) : [];
  return { ...event, object: { uid: metadata.uid, ownerUids, createRevision: previous.createRevision } };
}

/** Traces the deletes of dependents to the delete that began their cascade. It takes the events in revision order. */
export class Cascades {
  /** By the UID of a deleted object. */
  readonly #causes = new Map<string, DeleteEvent>();

  add(event: DeleteEvent, cause: DeleteEvent = event): void {
    if (event.object !== undefined) this.#causes.set(event.object.uid, cause);
  }

  causeOf({ object, revision, root }: DeleteEvent): DeleteEvent | undefined {
    if (object === undefined) return undefined;
    // A dependent that is younger than the delete belongs to the restored owner.
    return object.ownerUids
      .flatMap((uid) => this.#causes.get(uid) ?? [])
      .find(
        (cause) =>
          cause.root === root &&
          object.createRevision < cause.revision &&
          revision - cause.revision <= CASCADE_REVISIONS,
      );
  }
}
