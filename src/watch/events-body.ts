/** The events of one response, encoded one by one into pieces of bounded size: nobody ever copies them as a whole. */
import { SegmentWriter } from '../base/segment-writer.ts';
import type { MvccEvent } from '../mvcc/event.ts';
import { eventFieldBytes, writeEventField } from './shared-event.ts';

/** What a fragment has besides its events: header, id, and that it is one. */
const FRAGMENT_ROOM_BYTES = 96;

/** Part of a response; all of it, where the watcher did not ask for fragments. */
export interface Fragment {
  readonly pieces: readonly Uint8Array[];
  readonly events: number;
}

export class EventsBody {
  readonly #fragmentBytes: number;
  readonly #fragments: Fragment[] = [];
  /** Writes the fragment under way; made with its first event. */
  #writer: SegmentWriter | undefined;
  #writerBytes = 0;
  #writerEvents = 0;
  #bytes = 0;

  /** Responses to watchers that want fragments are cut below `fragmentBytes`, or between any two events that are larger. */
  constructor(fragmentBytes: number) {
    this.#fragmentBytes = fragmentBytes - FRAGMENT_ROOM_BYTES;
  }

  /** About what it takes in memory. */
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

  /** After the last event. Empty when there was none. */
  finish(): readonly Fragment[] {
    this.#endFragment();
    return this.#fragments;
  }

  #endFragment(): void {
    if (this.#writer === undefined) return;
    this.#fragments.push({ pieces: this.#writer.finish(), events: this.#writerEvents });
    this.#writer = undefined;
    this.#writerBytes = 0;
    this.#writerEvents = 0;
  }
}
