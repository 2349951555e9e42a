/**
 * Accesses the field in which an item stores its heap index, which saves a lookup. Its initial value may be any number
 * >= 0.
 */
export interface HeapIndexField<T> {
  get(item: T): number;
  set(item: T, slot: number): void;
}

const NOWHERE = -1;
const CAPACITY_MIN = 64;

/**
 * A min-heap of items by deadline, optimised for deadlines that are constantly extended. An extension is one write; the
 * item is repositioned when its old deadline reaches the top. Times are in typed arrays, because a new primary inserts
 * all leases at once, and an object or map entry for each would trigger a garbage collection.
 */
export class DeadlineHeap<T> {
  readonly #slots: HeapIndexField<T>;
  /** A binary heap, ordered by #checkAtMs. */
  #items: T[] = [];
  /** By heap index: when to check the item. Its real deadline may have been extended since. */
  #checkAtMs = new Float64Array(CAPACITY_MIN);
  /** By heap index. */
  #deadlineMs = new Float64Array(CAPACITY_MIN);

  constructor(slots: HeapIndexField<T>) {
    this.#slots = slots;
  }

  /** Items that have a deadline. */
  get size(): number {
    return this.#items.length;
  }

  /** O(1) if deadlines are set in ascending order. */
  set(item: T, deadlineMs: number): void {
    const slot = this.#slotOf(item);
    if (slot === NOWHERE) {
      const last = this.#items.length;
      if (last === this.#checkAtMs.length) this.#grow();
      this.#items.push(item);
      this.#rise(last, item, deadlineMs, deadlineMs);
    } else if (deadlineMs < (this.#checkAtMs[slot] as number)) {
      this.#rise(slot, item, deadlineMs, deadlineMs);
    } else {
      this.#deadlineMs[slot] = deadlineMs;
    }
  }

  delete(item: T): void {
    const slot = this.#slotOf(item);
    if (slot === NOWHERE) return;
    const last = this.#items.pop() as T;
    const from = this.#items.length;
    if (slot === from) return;
    const checkAtMs = this.#checkAtMs[from] as number;
    const deadlineMs = this.#deadlineMs[from] as number;
    if (checkAtMs < (this.#checkAtMs[slot] as number)) this.#rise(slot, last, checkAtMs, deadlineMs);
    else this.#sink(slot, last, checkAtMs, deadlineMs);
  }

  clear(): void {
    this.#items = [];
    this.#checkAtMs = new Float64Array(CAPACITY_MIN);
    this.#deadlineMs = new Float64Array(CAPACITY_MIN);
  }

  /**
   * Replaces all items. `order` holds the indices of `items` sorted by deadline, and `deadlinesMs` their deadlines in
   * that order; the heap copies it. A sorted array is already a valid heap.
   */
  replaceAll(items: readonly T[], order: Uint32Array, deadlinesMs: Float64Array<ArrayBuffer>): void {
    this.clear();
    const slots = new Uint32Array(items.length);
    for (let slot = 0; slot < order.length; slot++) {
      const index = order[slot] as number;
      slots[index] = slot;
      this.#items.push(items[index] as T);
    }
    for (let index = 0; index < items.length; index++) this.#slots.set(items[index] as T, slots[index] as number);
    const capacity = Math.max(items.length, CAPACITY_MIN);
    this.#checkAtMs = new Float64Array(capacity);
    this.#checkAtMs.set(deadlinesMs);
    this.#deadlineMs = this.#checkAtMs.slice();
  }

  /** Removes and returns an item whose deadline is at or before `nowMs`; earliest first. */
  takeDue(nowMs: number): T | undefined {
    for (;;) {
      const item = this.#items[0];
      const checkAtMs = this.#checkAtMs[0] as number;
      if (item === undefined || checkAtMs > nowMs) return undefined;
      const deadlineMs = this.#deadlineMs[0] as number;
      if (deadlineMs <= checkAtMs) {
        this.delete(item);
        return item;
      }
      this.#sink(0, item, deadlineMs, deadlineMs);
    }
  }

  /** The index that an item stores may be stale, from before it was deleted. */
  #slotOf(item: T): number {
    const slot = this.#slots.get(item);
    return slot < this.#items.length && this.#items[slot] === item ? slot : NOWHERE;
  }

  /** Puts the item at `slot` or above it. */
  #rise(slot: number, item: T, checkAtMs: number, deadlineMs: number): void {
    let at = slot;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (checkAtMs >= (this.#checkAtMs[parent] as number)) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#put(at, item, checkAtMs, deadlineMs);
  }

  /** Puts the item at `slot` or below it. */
  #sink(slot: number, item: T, checkAtMs: number, deadlineMs: number): void {
    const times = this.#checkAtMs;
    const size = this.#items.length;
    let at = slot;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= size) break;
      if (child + 1 < size && (times[child + 1] as number) < (times[child] as number)) child++;
      if ((times[child] as number) >= checkAtMs) break;
      this.#move(child, at);
      at = child;
    }
    this.#put(at, item, checkAtMs, deadlineMs);
  }

  #move(from: number, to: number): void {
    this.#put(to, this.#items[from] as T, this.#checkAtMs[from] as number, this.#deadlineMs[from] as number);
  }

  #put(slot: number, item: T, checkAtMs: number, deadlineMs: number): void {
    this.#items[slot] = item;
    this.#checkAtMs[slot] = checkAtMs;
    this.#deadlineMs[slot] = deadlineMs;
    this.#slots.set(item, slot);
  }

  #grow(): void {
    this.#checkAtMs = doubled(this.#checkAtMs);
    this.#deadlineMs = doubled(this.#deadlineMs);
  }
}

function doubled(times: Float64Array<ArrayBuffer>): Float64Array<ArrayBuffer> {
  const longer = new Float64Array(2 * times.length);
  longer.set(times);
  return longer;
}
