/** Where an item remembers its place in a heap, so that nothing has to be looked up by it: any number from 0 on at first. */
export interface HeapIndexField<T> {
  get(item: T): number;
  set(item: T, place: number): void;
}

const NOWHERE = -1;
const CAPACITY_MIN = 64;

/**
 * Items by deadline, made for deadlines that move later all the time: moving one later is one write, and the heap finds out when
 * the old deadline comes up. Times are in typed arrays, because a new primary fills the heap with all its leases at once: objects for
 * each of them would cost a garbage collection, and a map even more.
 */
export class DeadlineHeap<T> {
  readonly #places: HeapIndexField<T>;
  /** A binary heap: none is looked at before the one at half its place. */
  #items: T[] = [];
  /** By place: when to look at the item; its real deadline may be later by now. */
  #lookAtMs = new Float64Array(CAPACITY_MIN);
  /** By place. */
  #deadlineMs = new Float64Array(CAPACITY_MIN);

  constructor(places: HeapIndexField<T>) {
    this.#places = places;
  }

  /** Items that have a deadline. */
  get size(): number {
    return this.#items.length;
  }

  /** Takes a time that does not depend on the size where deadlines come in order. */
  set(item: T, deadlineMs: number): void {
    const place = this.#placeOf(item);
    if (place === NOWHERE) {
      const last = this.#items.length;
      if (last === this.#lookAtMs.length) this.#grow();
      this.#items.push(item);
      this.#rise(last, item, deadlineMs, deadlineMs);
    } else if (deadlineMs < (this.#lookAtMs[place] as number)) {
      this.#rise(place, item, deadlineMs, deadlineMs);
    } else {
      this.#deadlineMs[place] = deadlineMs;
    }
  }

  delete(item: T): void {
    const place = this.#placeOf(item);
    if (place === NOWHERE) return;
    const last = this.#items.pop() as T;
    const from = this.#items.length;
    if (place === from) return;
    const lookAtMs = this.#lookAtMs[from] as number;
    const deadlineMs = this.#deadlineMs[from] as number;
    if (lookAtMs < (this.#lookAtMs[place] as number)) this.#rise(place, last, lookAtMs, deadlineMs);
    else this.#sink(place, last, lookAtMs, deadlineMs);
  }

  clear(): void {
    this.#items = [];
    this.#lookAtMs = new Float64Array(CAPACITY_MIN);
    this.#deadlineMs = new Float64Array(CAPACITY_MIN);
  }

  /**
   * Replaces everything. `order` has the indices of all items by deadline, and `deadlinesMs`, which the heap keeps a copy of, their deadlines in
   * that order: so ordered they are a heap already.
   */
  replaceAll(items: readonly T[], order: Uint32Array, deadlinesMs: Float64Array<ArrayBuffer>): void {
    this.clear();
    const places = new Uint32Array(items.length);
    for (let place = 0; place < order.length; place++) {
      const index = order[place] as number;
      places[index] = place;
      this.#items.push(items[index] as T);
    }
    for (let index = 0; index < items.length; index++) this.#places.set(items[index] as T, places[index] as number);
    const capacity = Math.max(items.length, CAPACITY_MIN);
    this.#lookAtMs = new Float64Array(capacity);
    this.#lookAtMs.set(deadlinesMs);
    this.#deadlineMs = this.#lookAtMs.slice();
  }

  /** Removes and returns an item whose deadline is at or before `nowMs`; earliest first. */
  takeDue(nowMs: number): T | undefined {
    for (;;) {
      const item = this.#items[0];
      const lookAtMs = this.#lookAtMs[0] as number;
      if (item === undefined || lookAtMs > nowMs) return undefined;
      const deadlineMs = this.#deadlineMs[0] as number;
      if (deadlineMs <= lookAtMs) {
        this.delete(item);
        return item;
      }
      this.#sink(0, item, deadlineMs, deadlineMs);
    }
  }

  /** What an item remembers may be from before it was deleted. */
  #placeOf(item: T): number {
    const place = this.#places.get(item);
    return place < this.#items.length && this.#items[place] === item ? place : NOWHERE;
  }

  /** Puts the item at `place` or above it. */
  #rise(place: number, item: T, lookAtMs: number, deadlineMs: number): void {
    let at = place;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (lookAtMs >= (this.#lookAtMs[parent] as number)) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#put(at, item, lookAtMs, deadlineMs);
  }

  /** Puts the item at `place` or below it. */
  #sink(place: number, item: T, lookAtMs: number, deadlineMs: number): void {
    const times = this.#lookAtMs;
    const size = this.#items.length;
    let at = place;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= size) break;
      if (child + 1 < size && (times[child + 1] as number) < (times[child] as number)) child++;
      if ((times[child] as number) >= lookAtMs) break;
      this.#move(child, at);
      at = child;
    }
    this.#put(at, item, lookAtMs, deadlineMs);
  }

  #move(from: number, to: number): void {
    this.#put(to, this.#items[from] as T, this.#lookAtMs[from] as number, this.#deadlineMs[from] as number);
  }

  #put(place: number, item: T, lookAtMs: number, deadlineMs: number): void {
    this.#items[place] = item;
    this.#lookAtMs[place] = lookAtMs;
    this.#deadlineMs[place] = deadlineMs;
    this.#places.set(item, place);
  }

  #grow(): void {
    this.#lookAtMs = doubled(this.#lookAtMs);
    this.#deadlineMs = doubled(this.#deadlineMs);
  }
}

function doubled(times: Float64Array<ArrayBuffer>): Float64Array<ArrayBuffer> {
  const longer = new Float64Array(2 * times.length);
  longer.set(times);
  return longer;
}
