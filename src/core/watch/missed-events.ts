/**
 * An index of the latest events that were applied while a watcher was behind: their keys, and where their values are.
 *
 * Table `rev` yields an event's key only with its whole value, and its previous version only by a search. With this
 * index, a watcher that catches up reads nothing but the values that it is sent. The values stay in the store, so the
 * index covers the same number of events whatever their size.
 */
import { must } from '../base/assert.ts';
import { encodeDeleted } from '../mvcc/key-value.ts';
import { DELETE, type MvccEvent, PUT } from '../mvcc/event.ts';
import type { WatchHistory } from './ports.ts';

const FACT = { type: 0, main: 1, sub: 2, created: 3, prevMain: 4, prevSub: 5, keyEnd: 6 } as const;
const FACTS = 7;
const FACTS_BYTES = FACTS * Float64Array.BYTES_PER_ELEMENT;
/** A block has this much space for each key, which suits Kubernetes. */
const KEY_BYTES = 72;
const BLOCK_EVENTS_MAX = 512;
/** A small index has small blocks, so that dropping one keeps most of the events. */
const BLOCKS_MIN = 4;

/** All events of the revisions from `firstRev` up to but without `nextRev`. Typed arrays add no work for the collector. */
interface Block {
  readonly firstRev: number;
  nextRev: number;
  readonly facts: Float64Array;
  readonly keys: Uint8Array;
  count: number;
  keyBytes: number;
}

export interface MissedBatch {
  readonly events: readonly MvccEvent[];
  /** The first revision not covered. */
  readonly nextRev: number;
}

export class MissedEvents {
  readonly #history: Pick<WatchHistory, 'kvAt'>;
  readonly #bytesMax: number;
  readonly #blockEvents: number;
  /** In order of revision. A revision that was not recorded leaves a gap between two blocks. */
  readonly #blocks: Block[] = [];
  #bytes = 0;

  constructor(history: Pick<WatchHistory, 'kvAt'>, bytesMax: number) {
    this.#history = history;
    this.#bytesMax = bytesMax;
    this.#blockEvents = Math.min(BLOCK_EVENTS_MAX, Math.floor(bytesMax / BLOCKS_MIN / (FACTS_BYTES + KEY_BYTES)));
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Records all events of a revision, which must be above those recorded before. Drops the oldest if necessary. */
  add(revision: number, events: readonly MvccEvent[]): void {
    const block = this.#blockFor(revision, events);
    if (block === undefined) return;
    const { facts, keys } = block;
    for (const event of events) {
      keys.set(event.key, block.keyBytes);
      block.keyBytes += event.key.length;
      const at = FACTS * block.count++;
      facts[at + FACT.type] = event.type;
      facts[at + FACT.main] = event.main;
      facts[at + FACT.sub] = event.sub;
      facts[at + FACT.created] = event.createRevision;
      facts[at + FACT.prevMain] = event.prevMain;
      facts[at + FACT.prevSub] = event.prevSub;
      facts[at + FACT.keyEnd] = block.keyBytes;
    }
    block.nextRev = revision + 1;
  }

  /** Some complete revisions from `fromRev` on; undefined if that revision is not recorded. */
  read(fromRev: number): MissedBatch | undefined {
    const block = this.#blocks.findLast(({ firstRev }) => firstRev <= fromRev);
    if (block === undefined || fromRev >= block.nextRev) return undefined;
    const events: MvccEvent[] = [];
    for (let row = 0; row < block.count; row++) {
      const main = block.facts[FACTS * row + FACT.main] as number;
      if (main >= fromRev) events.push(new MissedEvent(block, row, this.#history));
    }
    return { events, nextRev: block.nextRev };
  }

  clear(): void {
    if (this.#bytes === 0) return;
    this.#blocks.length = 0;
    this.#bytes = 0;
  }

  /** The block with space for the revision; undefined if the revision is larger than the whole index. */
  #blockFor(revision: number, events: readonly MvccEvent[]): Block | undefined {
    let keyBytes = 0;
    for (const { key } of events) keyBytes += key.length;
    const last = this.#blocks.at(-1);
    if (
      last?.nextRev === revision &&
      FACTS * (last.count + events.length) <= last.facts.length &&
      last.keyBytes + keyBytes <= last.keys.length
    ) {
      return last;
    }
    const eventsMax = Math.max(this.#blockEvents, events.length);
    const keyBytesMax = Math.max(this.#blockEvents * KEY_BYTES, keyBytes);
    const bytes = eventsMax * FACTS_BYTES + keyBytesMax;
    if (bytes > this.#bytesMax) return undefined;
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) {
      const oldest = must(this.#blocks.shift(), 'oldest block of missed events');
      this.#bytes -= oldest.facts.byteLength + oldest.keys.length;
    }
    const [facts, keys] = [new Float64Array(FACTS * eventsMax), new Uint8Array(keyBytesMax)];
    const block = { firstRev: revision, nextRev: revision, facts, keys, count: 0, keyBytes: 0 };
    this.#blocks.push(block);
    return block;
  }
}

class MissedEvent implements MvccEvent {
  readonly type: MvccEvent['type'];
  readonly key: Uint8Array;
  readonly main: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly prevMain: number;
  readonly prevSub: number;
  readonly #history: Pick<WatchHistory, 'kvAt'>;
  #kv: Uint8Array | undefined;

  constructor({ facts, keys }: Block, row: number, history: Pick<WatchHistory, 'kvAt'>) {
    const at = FACTS * row;
    this.type = facts[at + FACT.type] === DELETE ? DELETE : PUT;
    this.key = keys.subarray(row === 0 ? 0 : facts[at - FACTS + FACT.keyEnd], facts[at + FACT.keyEnd]);
    this.main = facts[at + FACT.main] as number;
    this.sub = facts[at + FACT.sub] as number;
    this.createRevision = facts[at + FACT.created] as number;
    this.prevMain = facts[at + FACT.prevMain] as number;
    this.prevSub = facts[at + FACT.prevSub] as number;
    this.#history = history;
  }

  /** Read on first use, at which the event must be above the compact revision. */
  get kv(): Uint8Array {
    this.#kv ??=
      this.type === DELETE
        ? encodeDeleted(this.key, this.main)
        : must(this.#history.kvAt(this.main, this.sub), 'value of a missed event');
    return this.#kv;
  }
}
