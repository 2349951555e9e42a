/**
 * A connection's open streams by ID. IDs increase and most streams live for one event-loop iteration, so streams are
 * stored in a small ring. A stream moves to a Map only when a newer one takes its slot.
 *
 * With a Map alone, V8 would reallocate the Map's table every few dozen calls, and dead tables promoted to the old
 * generation would keep closed streams alive.
 */

const RING = 256;

interface Identified {
  readonly id: number;
}

export class StreamTable<S extends Identified> {
  readonly #ring: (S | undefined)[] = Array.from({ length: RING });
  readonly #displaced = new Map<number, S>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): S | undefined {
    const recent = this.#ring[slotOf(id)];
    if (recent !== undefined && recent.id === id) return recent;
    return this.#displaced.size === 0 ? undefined : this.#displaced.get(id);
  }

  /** `stream` must not be in the table yet. */
  add(stream: S): void {
    const slot = slotOf(stream.id);
    const before = this.#ring[slot];
    if (before !== undefined) this.#displaced.set(before.id, before);
    this.#ring[slot] = stream;
    this.#size++;
  }

  delete(id: number): void {
    const slot = slotOf(id);
    if (this.#ring[slot]?.id === id) {
      this.#ring[slot] = undefined;
      this.#size--;
    } else if (this.#displaced.delete(id)) {
      this.#size--;
    }
  }

  /** Returns a copy, so the table may change while the caller iterates. */
  all(): S[] {
    return [...this.#ring.filter((stream) => stream !== undefined), ...this.#displaced.values()];
  }
}

/** Client stream IDs are odd. */
function slotOf(id: number): number {
  return (id >>> 1) & (RING - 1);
}
