/**
 * The events of one response, encoded one by one into segments of bounded size, so that they are never copied at once.
 */
import { SegmentWriter } from '../base/segment-writer.ts';
import type { MvccEvent } from '../mvcc/event.ts';
import { eventFieldBytes, writeEventField } from './shared-event.ts';

/** The bytes of a fragment besides its events: the header, the watch id and the fragment flag. */
const FRAGMENT_OVERHEAD_BYTES = 96;

/** Part of a response. Fragments are joined again for a watcher that did not ask for them. */
export interface Fragment {
  readonly segments: readonly Uint8Array[];
  readonly events: number;
}

export class EventsBody {
  readonly #fragmentBytes: number;
  readonly #fragments: Fragment[] = [];
  /** Writes the current fragment. Created for its first event. */
  #writer: SegmentWriter | undefined;
  #writerBytes = 0;
  #writerEvents = 0;
  #bytes = 0;

  /** Each fragment stays below `fragmentBytes`, unless it consists of a single larger event. */
  constructor(fragmentBytes: number) {
    this.#fragmentBytes = fragmentBytes - FRAGMENT_OVERHEAD_BYTES;
  }

  /** Approximate memory use. */
  get bytes(): number {
    return this.#bytes;
  }

  /** `prev`: the encoded KeyValue before the event, for watchers that want it. */
  add(event: MvccEvent, prev: Uint8Array | undefined): void {
    const length = eventFieldBytes(event, prev);
    if (this.#writerBytes + length >= this.#fragmentBytes) this.#endFragment();
    this.#writer ??= new SegmentWriter();
    writeEventField(this.#writer, event, prev);
    this.#writerBytes += length;
    this.#writerEvents++;
    this.#bytes += length;
  }

  /** Call after the last event. The result is empty if there were no events. */
  finish(): readonly Fragment[] {
    this.#endFragment();
    return this.#fragments;
  }

  #endFragment(): void {
    if (this.#writer === undefined) return;
    this.#fragments.push({ segments: this.#writer.finish(), events: this.#writerEvents });
    this.#writer = undefined;
    this.#writerBytes = 0;
    this.#writerEvents = 0;
  }
}
