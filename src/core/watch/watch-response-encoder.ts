import { concatBytes } from '../base/bytes.ts';
import { sharedWriter } from '../base/wire.ts';
import { encodeWatchResponse, writeResponseHeader } from '../gen/rpc.ts';
import type { ResponseHeader } from '../gen/rpc.ts';
import type { HeaderSource } from './ports.ts';
import { type Encoded, joinSegments, SEGMENTED_BYTES_MIN } from './segments.ts';

/** The watch_id of responses that belong to no watcher: a failed create, or the reply to a progress request. */
export const NO_WATCH_ID = -1n;

const HEADER_TAG = (1 << 3) | 2;
/** Field 7 `fragment`, true. */
const FRAGMENT_FIELD = new Uint8Array([(7 << 3) | 0, 1]);
const NOTHING = new Uint8Array(0);

/** Encodes WatchResponses. */
export class WatchResponseEncoder {
  readonly #source: HeaderSource;
  /** The most recently encoded header field, and the header that it encodes. */
  #header: { readonly of: ResponseHeader; readonly field: Uint8Array } | undefined;

  constructor(source: HeaderSource) {
    this.#source = source;
  }

  created(id: bigint, revision: number): Uint8Array {
    return encodeWatchResponse({ header: this.#headerOf(revision), watchId: id, created: true });
  }

  /** The response to a rejected create request. */
  refused(reason: string, revision: number): Uint8Array {
    const header = this.#headerOf(revision);
    return encodeWatchResponse({ header, watchId: NO_WATCH_ID, created: true, canceled: true, cancelReason: reason });
  }

  canceled(id: bigint, revision: number): Uint8Array {
    return encodeWatchResponse({ header: this.#headerOf(revision), watchId: id, canceled: true });
  }

  /** The watcher's next event is compacted away. The header's revision is 0, as in etcd. */
  compacted(id: bigint, compactRevision: number): Uint8Array {
    return encodeWatchResponse({ header: this.#headerOf(0), watchId: id, canceled: true, compactRevision });
  }

  progress(id: bigint, revision: number): Uint8Array {
    return encodeWatchResponse({ header: this.#headerOf(revision), watchId: id });
  }

  /** What comes before the events of a response. */
  beforeEvents(revision: number, idField: Uint8Array, isFragment: boolean): Uint8Array {
    return concatBytes(this.headerField(revision), idField, isFragment ? FRAGMENT_FIELD : NOTHING);
  }

  /** The field `header`: tag, length and message. */
  headerField(revision: number): Uint8Array {
    const { clusterId, memberId, raftTerm, leaderId } = this.#source;
    const last = this.#header?.of;
    if (
      this.#header === undefined ||
      last?.revision !== revision ||
      last.raftTerm !== raftTerm ||
      last.leaderId !== leaderId ||
      last.memberId !== memberId ||
      last.clusterId !== clusterId
    ) {
      const of = this.#headerOf(revision);
      const writer = sharedWriter();
      const mark = writer.begin(HEADER_TAG);
      writeResponseHeader(of, writer);
      writer.end(mark);
      this.#header = { of, field: writer.finish() };
    }
    return this.#header.field;
  }

  #headerOf(revision: number): ResponseHeader {
    const { clusterId, memberId, raftTerm, leaderId } = this.#source;
    return { clusterId, memberId, revision, raftTerm, leaderId };
  }
}

/** Bytes of a response with these parts, marked as a fragment. */
export function fragmentLength(headerField: Uint8Array, idField: Uint8Array, eventBytes: number): number {
  return headerField.length + idField.length + FRAGMENT_FIELD.length + eventBytes;
}

/** Puts a response together from encoded fields: `eventFields` from `from` up to but without `to`, `eventBytes` in all. */
export function encodeEvents(
  headerField: Uint8Array,
  idField: Uint8Array,
  fragment: boolean,
  eventFields: readonly Encoded[],
  from: number,
  to: number,
  eventBytes: number,
): Encoded {
  const fragmentField = fragment ? FRAGMENT_FIELD : NOTHING;
  if (eventBytes >= SEGMENTED_BYTES_MIN) {
    const parts = [headerField, idField, fragmentField];
    for (const field of eventFields.slice(from, to)) {
      if (field instanceof Uint8Array) parts.push(field);
      else parts.push(...field.segments);
    }
    return joinSegments(parts);
  }
  const out = new Uint8Array(headerField.length + idField.length + fragmentField.length + eventBytes);
  out.set(headerField, 0);
  let at = headerField.length;
  for (let i = 0; i < idField.length; i++) out[at++] = idField[i] as number;
  for (let i = 0; i < fragmentField.length; i++) out[at++] = fragmentField[i] as number;
  for (let i = from; i < to; i++) {
    // Only a longer field has segments.
    const field = eventFields[i] as Uint8Array;
    out.set(field, at);
    at += field.length;
  }
  return out;
}
