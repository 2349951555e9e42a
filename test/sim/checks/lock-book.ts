/**
 * Checks mutual exclusion. A client holds a lock from when it learns that its key is the oldest, until it releases the
 * lock or can no longer be sure that its lease is alive. No two clients hold a lock at once. Writes under a lock are
 * fenced by the revision of the lock's key: once a later holder has written, no earlier holder writes.
 */
import { require } from '../world/violation.ts';

export interface Holder {
  readonly name: string;
  /** The create revision of the holder's key. */
  readonly fence: number;
  /** The holder knows that its lease lives at least until this time. */
  validUntilMs: number;
}

interface FencedWrite {
  readonly holder: Holder;
  readonly revision: number;
}

export class LockBook {
  readonly #holders = new Map<string, Holder>();
  /** In the order of their revisions, by lock. */
  readonly #writes = new Map<string, FencedWrite[]>();

  acquired(lock: string, holder: Holder, nowMs: number): void {
    const other = this.#holders.get(lock);
    const isFree = other === undefined || other.validUntilMs <= nowMs;
    require(isFree, 'two holders of a lock', () => {
      return `${holder.name} takes ${lock}, which ${other?.name} holds for another ${(other?.validUntilMs ?? 0) - nowMs} ms`;
    });
    require(other === undefined || other.fence < holder.fence, 'lock fence out of order', () => {
      return `${holder.name} takes ${lock} with fence ${holder.fence}, after ${other?.fence}`;
    });
    this.#holders.set(lock, holder);
  }

  /** The holder does no more work under the lock. */
  released(holder: Holder): void {
    holder.validUntilMs = -Infinity;
  }

  /** Records a successful write that was conditional on the holder's key. */
  wrote(lock: string, holder: Holder, revision: number): void {
    const writes = this.#writes.get(lock) ?? [];
    this.#writes.set(lock, writes);
    const at = writes.findLastIndex((write) => write.revision < revision) + 1;
    const [before, after] = [writes[at - 1], writes[at]];
    const isInOrder = (before?.holder.fence ?? 0) <= holder.fence && holder.fence <= (after?.holder.fence ?? Infinity);
    require(isInOrder, 'fenced write', () => {
      return `${holder.name} wrote under ${lock} at ${revision} with fence ${holder.fence}, after ${before?.holder.fence}`;
    });
    writes.splice(at, 0, { holder, revision });
  }
}
