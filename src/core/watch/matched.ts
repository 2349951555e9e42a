import type { Encoded } from './segments.ts';
import type { WatchResponseEncoder } from './watch-response-encoder.ts';
import type { SharedEvent } from './shared-event.ts';
import { isFiltered, PREV_KV } from './variant.ts';

/** One response without its watch id: complete revisions, in order. */
export interface Part {
  readonly firstRev: number;
  readonly headerField: Uint8Array;
  readonly eventFields: readonly Encoded[];
  readonly eventBytes: number;
  /** Complete responses by Watcher.sharedSlot, made when first wanted. */
  readonly responses: (Encoded | undefined)[];
}

/**
 * The events that matched one group of watchers, and the responses built from them. Watchers with the same position and
 * variant share the responses.
 *
 * The header of the last response carries `lastHeaderRev`. Earlier responses carry their own last revision, so a client
 * that resumes from the last header it received misses nothing.
 */
export class Matched {
  /** In order of (main, sub). Complete before the first partsFor. */
  readonly events: SharedEvent[] = [];
  readonly #encoder: WatchResponseEncoder;
  readonly #responseBytesMax: number;
  readonly #lastHeaderRev: number | undefined;
  /**
   * The parts that begin with event `#first`, by variant. Only one starting point is cached, so that watchers at many
   * positions do not retain as many copies of history. Callers ask in order of position.
   */
  readonly #parts: (readonly Part[] | undefined)[] = [];
  #first = 0;

  /**
   * A response takes no further revision once it has `responseBytesMax` bytes of events. A revision is never split. If
   * `lastHeaderRev` is undefined, the last response also carries its own last revision.
   */
  constructor(encoder: WatchResponseEncoder, responseBytesMax: number, lastHeaderRev: number | undefined) {
    this.#encoder = encoder;
    this.#responseBytesMax = responseBytesMax;
    this.#lastHeaderRev = lastHeaderRev;
  }

  /** The responses for this watcher: the events from its nextRev on that pass its filters. */
  partsFor(watcher: { readonly nextRev: number; readonly variant: number }): readonly Part[] {
    const first = this.#firstFrom(watcher.nextRev);
    if (first !== this.#first) {
      this.#first = first;
      this.#parts.length = 0;
    }
    return (this.#parts[watcher.variant] ??= this.#make(first, watcher.variant));
  }

  #firstFrom(rev: number): number {
    let low = 0;
    let high = this.events.length;
    if ((this.events[0] as SharedEvent).event.main >= rev) return 0;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.events[middle] as SharedEvent).event.main < rev) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #make(first: number, variant: number): Part[] {
    const parts: Part[] = [];
    let fields: Encoded[] = [];
    let bytes = 0;
    let firstRev = 0;
    let lastRev = 0;
    const finish = (headerRev: number): void => {
      const headerField = this.#encoder.headerField(headerRev);
      parts.push({ firstRev, headerField, eventFields: fields, eventBytes: bytes, responses: [] });
      fields = [];
      bytes = 0;
    };
    for (let i = first; i < this.events.length; i++) {
      const shared = this.events[i] as SharedEvent;
      if (isFiltered(shared.event, variant)) continue;
      const { main } = shared.event;
      if (bytes >= this.#responseBytesMax && main !== lastRev) finish(lastRev);
      if (fields.length === 0) firstRev = main;
      const field = shared.field((variant & PREV_KV) !== 0);
      fields.push(field);
      bytes += field.length;
      lastRev = main;
    }
    if (fields.length > 0) finish(this.#lastHeaderRev ?? lastRev);
    return parts;
  }
}
