/**
 * Records the previous version of each key that a large write changes, which saves a search per key for prev_kv
 * watchers.
 */
import { PREV_UNKNOWN } from './event.ts';

/** Previous versions of further changes are searched for. Each recorded one takes 12 bytes. */
const CHANGES_MAX = 500_000;
const FIRST_CHANGES = 1024;

export class PreviousVersions {
  #mains = new Float64Array(FIRST_CHANGES);
  #subs = new Uint32Array(FIRST_CHANGES);
  #count = 0;

  /** Records the previous version of the next change. `main` is as in MvccEvent.prevMain. */
  add(main: number, sub: number): void {
    if (this.#count === CHANGES_MAX) return;
    if (this.#count === this.#mains.length) this.#grow();
    this.#mains[this.#count] = main;
    this.#subs[this.#count++] = sub;
  }

  /** prevMain and prevSub of the event of change number `change`. */
  of(change: number): { readonly prevMain: number; readonly prevSub: number } {
    if (change >= this.#count) return { prevMain: PREV_UNKNOWN, prevSub: 0 };
    return { prevMain: this.#mains[change] as number, prevSub: this.#subs[change] as number };
  }

  #grow(): void {
    const [mains, subs] = [this.#mains, this.#subs];
    const length = Math.min(CHANGES_MAX, 2 * mains.length);
    this.#mains = new Float64Array(length);
    this.#subs = new Uint32Array(length);
    this.#mains.set(mains);
    this.#subs.set(subs);
  }
}
