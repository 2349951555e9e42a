import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from '../base/wire.ts';
import type { SegmentWriter } from '../base/segment-writer.ts';
import { DELETE, type MvccEvent } from '../mvcc/event.ts';
import type { WatchHistory } from './ports.ts';
import { type Encoded, joinSegments, SEGMENTED_BYTES_MIN } from './segments.ts';

/** WatchResponse.events. */
export const EVENTS_TAG = (11 << 3) | 2;
/** mvccpb.Event. */
const TYPE_TAG = (1 << 3) | 0;
export const KV_TAG = (2 << 3) | 2;
export const PREV_KV_TAG = (3 << 3) | 2;

/** An event and its encodings, each made at most once, when the first watcher wants it, and shared by all others. */
export class SharedEvent {
  readonly event: MvccEvent;
  readonly #history: WatchHistory;
  #plain: Encoded | undefined;
  #withPrev: Encoded | undefined;

  constructor(event: MvccEvent, history: WatchHistory) {
    this.event = event;
    this.#history = history;
  }

  /** Sets the results of field() that are already encoded. */
  setFields(plain: Encoded | undefined, withPrev: Encoded | undefined): void {
    this.#plain = plain;
    this.#withPrev = withPrev;
  }

  /** The field `events` of a WatchResponse: tag, length and the encoded mvccpb.Event. */
  field(withPrev: boolean): Encoded {
    return withPrev ? this.#prevField() : (this.#plain ??= encodeEventField(this.event, undefined));
  }

  #prevField(): Encoded {
    if (this.#withPrev === undefined) {
      const prev = this.#history.prevKv(this.event);
      this.#withPrev = prev === undefined ? this.field(false) : encodeEventField(this.event, prev);
    }
    return this.#withPrev;
  }
}

/** The result retains no more memory than its length. */
export function encodeEventField(event: MvccEvent, prev: Uint8Array | undefined): Encoded {
  const bodyLength = eventLength(event, prev);
  if (bodyLength >= SEGMENTED_BYTES_MIN) return joinSegments(eventFieldParts(event, prev, bodyLength));
  const out = new Uint8Array(1 + varintLength(bodyLength) + bodyLength);
  out[0] = EVENTS_TAG;
  putEvent(out, putVarint(out, 1, bodyLength), event, prev);
  return out;
}

function eventFieldParts({ type, kv }: MvccEvent, prev: Uint8Array | undefined, bodyLength: number): Uint8Array[] {
  const parts = [fieldPrefix(EVENTS_TAG, bodyLength)];
  if (type === DELETE) parts.push(DELETE_TYPE);
  parts.push(fieldPrefix(KV_TAG, kv.length), kv);
  if (prev !== undefined) parts.push(fieldPrefix(PREV_KV_TAG, prev.length), prev);
  return parts;
}

function fieldPrefix(tag: number, length: number): Uint8Array {
  const out = new Uint8Array(1 + varintLength(length));
  putFieldPrefix(out, 0, tag, length);
  return out;
}

export const DELETE_TYPE = Uint8Array.of(TYPE_TAG, DELETE);

/** An upper bound for the length of the event's field. */
export function eventFieldBytes(event: MvccEvent, prev: Uint8Array | undefined): number {
  return FIELD_PREFIX_BYTES_MAX + eventLength(event, prev);
}

/** Appends the event's field to `writer`. */
export function writeEventField(writer: SegmentWriter, event: MvccEvent, prev: Uint8Array | undefined): void {
  writer.begin(EVENTS_TAG, eventLength(event, prev));
  if (event.type === DELETE) writer.raw(DELETE_TYPE);
  writer.field(KV_TAG, event.kv);
  if (prev !== undefined) writer.field(PREV_KV_TAG, prev);
}

/** The length of the encoded mvccpb.Event. */
function eventLength({ type, kv }: MvccEvent, prev: Uint8Array | undefined): number {
  const prevLength = prev === undefined ? 0 : 1 + varintLength(prev.length) + prev.length;
  return (type === 0 ? 0 : 2) + 1 + varintLength(kv.length) + kv.length + prevLength;
}

function putEvent(out: Uint8Array, start: number, { type, kv }: MvccEvent, prev: Uint8Array | undefined): void {
  let at = start;
  if (type !== 0) {
    out[at++] = TYPE_TAG;
    out[at++] = type;
  }
  at = putBytes(out, at, KV_TAG, kv);
  if (prev !== undefined) putBytes(out, at, PREV_KV_TAG, prev);
}

/** How many bytes a length takes as a varint. Lengths are below 2^31. */
function varintLength(value: number): number {
  let length = 1;
  for (let rest = value >>> 7; rest !== 0; rest >>>= 7) length++;
  return length;
}

function putVarint(out: Uint8Array, at: number, value: number): number {
  let pos = at;
  let rest = value;
  for (; rest > 0x7f; rest >>>= 7) out[pos++] = (rest & 0x7f) | 0x80;
  out[pos++] = rest;
  return pos;
}

function putBytes(out: Uint8Array, at: number, tag: number, bytes: Uint8Array): number {
  out[at] = tag;
  const start = putVarint(out, at + 1, bytes.length);
  out.set(bytes, start);
  return start + bytes.length;
}
