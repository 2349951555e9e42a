import type { Matched, Part } from './matched.ts';
import type { Encoded } from './segments.ts';
import { encodeEvents, fragmentLength } from './watch-response-encoder.ts';
import type { WatcherRegistry } from './watcher-registry.ts';
import type { Watcher } from './watcher.ts';

/** Larger responses are cached only for watch id 0, so that a part does not hold many copies of a history batch. */
const SHARED_BYTES_MAX = 64 << 10;

/** Sending an already encoded response is this many times cheaper than encoding it. */
const SENT_BYTES_PER_WRITTEN = 4;

/** Sends matched events to the streams. Stalls a watcher whose stream is over its backlog limit (backpressure). */
export class FanOut {
  /** Events handed to streams since the start. */
  eventsSent = 0;
  readonly #registry: WatcherRegistry;
  readonly #fragmentBytes: number;

  constructor(registry: WatcherRegistry, fragmentBytes: number) {
    this.#registry = registry;
    this.#fragmentBytes = fragmentBytes;
  }

  /**
   * Sends the watcher its share of `matched`. Returns the cost in encoded bytes, or -1 if its stream was full. In that
   * case the watcher has stalled at exactly the first revision that was not sent.
   */
  deliver(watcher: Watcher, matched: Matched): number {
    let bytesWritten = 0;
    for (const part of matched.partsFor(watcher)) {
      if (watcher.stream.full) {
        this.#registry.toStalled(watcher, part.firstRev);
        return -1;
      }
      bytesWritten += this.#send(watcher, part);
      watcher.quiet = false;
      this.eventsSent += part.eventFields.length;
    }
    return bytesWritten;
  }

  #send(watcher: Watcher, part: Part): number {
    const { headerField, eventFields, eventBytes } = part;
    const count = eventFields.length;
    if (watcher.fragment && count > 1) {
      const unfragmentedLength = headerField.length + watcher.idField.length + eventBytes;
      if (unfragmentedLength >= this.#fragmentBytes) return this.#sendFragments(watcher, part);
    }
    const slot = watcher.sharedSlot;
    const shared = slot < 0 ? undefined : part.responses[slot];
    if (shared !== undefined) {
      watcher.stream.sendEvents(shared, count);
      return Math.floor(shared.length / SENT_BYTES_PER_WRITTEN);
    }
    const response = encodeEvents(headerField, watcher.idField, false, eventFields, 0, count, eventBytes);
    if (slot === 0 || (slot > 0 && response.length <= SHARED_BYTES_MAX)) part.responses[slot] = response;
    watcher.stream.sendEvents(response, count);
    return response instanceof Uint8Array ? response.length : Math.floor(response.length / SENT_BYTES_PER_WRITTEN);
  }

  /** Cuts one response between events so that each fragment is below the limit, or is a single event. */
  #sendFragments(watcher: Watcher, part: Part): number {
    const { headerField, eventFields } = part;
    let from = 0;
    let bytesWritten = 0;
    while (from < eventFields.length) {
      let to = from + 1;
      let eventBytes = (eventFields[from] as Encoded).length;
      for (; to < eventFields.length; to++) {
        const more = eventBytes + (eventFields[to] as Encoded).length;
        if (fragmentLength(headerField, watcher.idField, more) >= this.#fragmentBytes) break;
        eventBytes = more;
      }
      const last = to === eventFields.length;
      const response = encodeEvents(headerField, watcher.idField, !last, eventFields, from, to, eventBytes);
      watcher.stream.sendEvents(response, to - from);
      bytesWritten += response.length;
      from = to;
    }
    return bytesWritten;
  }
}
