/**
 * A batch of history as a worker thread reads it. Each event is already encoded as a field of a WatchResponse. The
 * batch consists of two buffers, which can be transferred between threads without a copy.
 */
import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from '../base/wire.ts';
import type { ValueVisitor } from '../mvcc/backend.ts';
import { DELETE, type MvccEvent, PREV_UNKNOWN, PUT } from '../mvcc/event.ts';
import { type HistoryLimits, type HistorySink, walkHistory } from '../mvcc/history.ts';
import { encodeDeleted, KeyValueHead, keyOf } from '../mvcc/key-value.ts';
import type { ScanCursor, ScanReader } from '../mvcc/overlay.ts';
import { revisionIsTombstone, revisionSub } from '../mvcc/revision.ts';
import { prevKvOf } from '../mvcc/version-lookup.ts';
import type { HistoryChunk } from './ports.ts';
import { DELETE_TYPE, EVENTS_TAG, KV_TAG, PREV_KV_TAG } from './shared-event.ts';

export interface HistoryQuery {
  readonly fromRev: number;
  /** Later revisions are not read. */
  readonly lastRev: number;
  readonly compactRev: number;
  readonly limits: HistoryLimits;
  /** Whether the fields include prev_kv, as long as the batch stays within its byte limit. */
  readonly withPrev: boolean;
}

export interface EncodedHistory {
  readonly fields: Uint8Array;
  /** FACTS numbers per event, laid out as in FACT. */
  readonly facts: Float64Array;
  readonly nextRev: number;
}

/** The last six are offsets into `fields`. */
const FACT = {
  main: 0,
  sub: 1,
  type: 2,
  created: 3,
  /** 1 if the field includes prev_kv, provided that a previous value exists. */
  withPrev: 4,
  field: 5,
  fieldEnd: 6,
  kv: 7,
  kvEnd: 8,
  key: 9,
  keyEnd: 10,
} as const;
const FACTS = 11;

export function encodeHistory(reader: ScanReader, query: HistoryQuery): EncodedHistory {
  const { fromRev, lastRev, compactRev, limits } = query;
  const encoder = new HistoryEncoder(reader, query);
  const nextRev = walkHistory({ reader, currentRev: lastRev, compactRev }, fromRev, limits, encoder);
  return { fields: encoder.bytes, facts: new Float64Array(encoder.facts), nextRev };
}

export function decodeHistory({ fields, facts, nextRev }: EncodedHistory): HistoryChunk {
  const events = Array.from({ length: facts.length / FACTS }, (_, i) => new EncodedEvent(fields, facts, FACTS * i));
  const fieldOf = (event: number, withPrev: boolean): Uint8Array | undefined => {
    const at = FACTS * event;
    if (facts[at + FACT.withPrev] !== Number(withPrev)) return undefined;
    return fields.subarray(facts[at + FACT.field], facts[at + FACT.fieldEnd]);
  };
  return { events, nextRev, fieldOf };
}

const FIRST_BYTES = 256 * 1024;
/** The bytes before the kv: the field's tag and length, the event type, and the kv's tag and length. */
const HEAD_BYTES_MAX = 14;

class HistoryEncoder implements HistorySink, ValueVisitor {
  bytes = new Uint8Array(FIRST_BYTES);
  readonly facts: number[] = [];
  readonly #reader: ScanReader;
  readonly #query: HistoryQuery;
  readonly #head = new KeyValueHead();
  readonly #prefix = new Uint8Array(FIELD_PREFIX_BYTES_MAX);
  #used = 0;
  #main = 0;
  /** The length of `facts` before the current revision. */
  #factsBefore = 0;

  constructor(reader: ScanReader, query: HistoryQuery) {
    this.#reader = reader;
    this.#query = query;
  }

  begin(main: number): void {
    this.#main = main;
    this.#factsBefore = this.facts.length;
  }

  drop(): void {
    this.facts.length = this.#factsBefore;
  }

  add(cursor: ScanCursor): number {
    const isDeleted = revisionIsTombstone(cursor.key);
    const sub = revisionSub(cursor.key);
    this.#reserve(HEAD_BYTES_MAX);
    this.#used += HEAD_BYTES_MAX;
    const kv = this.#used;
    if (isDeleted) this.#append(encodeDeleted(keyOf(cursor.value), this.#main));
    else cursor.visitValue(this);
    const kvEnd = this.#used;
    this.#head.read(this.bytes, kv, kvEnd);
    const { keyStart, keyEnd, createRevision } = this.#head;
    const withPrev = this.#query.withPrev && this.#addPrevious(this.bytes.subarray(keyStart, keyEnd), createRevision);
    let field = this.#putPrefix(kv, KV_TAG, kvEnd - kv);
    if (isDeleted) {
      field -= DELETE_TYPE.length;
      this.bytes.set(DELETE_TYPE, field);
    }
    field = this.#putPrefix(field, EVENTS_TAG, this.#used - field);
    const type = isDeleted ? DELETE : PUT;
    this.facts.push(this.#main, sub, type, createRevision, Number(withPrev));
    this.facts.push(field, this.#used, kv, kvEnd, keyStart, keyEnd);
    return this.#used - kv;
  }

  /** Appends the value that the cursor passes to this visitor. */
  take(bytes: Uint8Array, start: number, end: number): void {
    this.#append(bytes.subarray(start, end));
  }

  /**
   * Returns false if prev_kv would exceed the byte limit. A revision is always read to its end, so its previous values
   * could otherwise use unbounded memory.
   */
  #addPrevious(key: Uint8Array, createRevision: number): boolean {
    const { bytesMax = Infinity } = this.#query.limits;
    if (this.#used >= bytesMax) return false;
    const event = { key, main: this.#main, createRevision, prevMain: PREV_UNKNOWN, prevSub: 0 };
    const previous = prevKvOf(this.#reader, this.#query.compactRev, event);
    if (previous === undefined) return true;
    if (this.#used + previous.length > bytesMax) return false;
    this.#reserve(FIELD_PREFIX_BYTES_MAX);
    this.#used = putFieldPrefix(this.bytes, this.#used, PREV_KV_TAG, previous.length);
    this.#append(previous);
    return true;
  }

  /** Writes the tag and length in front of a field whose `length` bytes begin at `end`. Returns the offset of the tag. */
  #putPrefix(end: number, tag: number, length: number): number {
    const start = end - putFieldPrefix(this.#prefix, 0, tag, length);
    for (let at = start; at < end; at++) this.bytes[at] = this.#prefix[at - start] as number;
    return start;
  }

  #append(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.bytes.set(bytes, this.#used);
    this.#used += bytes.length;
  }

  #reserve(length: number): void {
    if (this.#used + length <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(2 * this.bytes.length, this.#used + length));
    larger.set(this.bytes.subarray(0, this.#used));
    this.bytes = larger;
  }
}

class EncodedEvent implements MvccEvent {
  readonly type: MvccEvent['type'];
  readonly key: Uint8Array;
  readonly main: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly prevMain = PREV_UNKNOWN;
  readonly prevSub = 0;
  readonly #fields: Uint8Array;
  readonly #facts: Float64Array;
  readonly #at: number;

  constructor(fields: Uint8Array, facts: Float64Array, at: number) {
    this.#fields = fields;
    this.#facts = facts;
    this.#at = at;
    this.type = facts[at + FACT.type] === DELETE ? DELETE : PUT;
    this.main = facts[at + FACT.main] as number;
    this.sub = facts[at + FACT.sub] as number;
    this.createRevision = facts[at + FACT.created] as number;
    this.key = fields.subarray(facts[at + FACT.key], facts[at + FACT.keyEnd]);
  }

  /** Needed only if a watcher cannot use the pre-encoded field. */
  get kv(): Uint8Array {
    return this.#fields.subarray(this.#facts[this.#at + FACT.kv], this.#facts[this.#at + FACT.kvEnd]);
  }
}
