/**
 * Reads the fields of a stored object in the same way for all three encodings. Each accessor takes the field's protobuf
 * number and its JSON name. A field that is absent or has another type reads as empty.
 */
import { EMPTY } from '../base/bytes.ts';
import { WireError, WireReader } from '../base/wire.ts';
import { decodeCbor } from './cbor.ts';
import { encodingOf, PROTOBUF_MAGIC } from './encoding.ts';
import { textOf } from './key.ts';
import { unframed } from './frame.ts';

export interface Fields {
  /** The size of the bytes that the accessors decode; 0 if these fields are decoded already. */
  readonly encodedBytes: number;
  text(number: number, name: string): string;
  texts(number: number, name: string): string[];
  /** Also reads a boolean, as 0 or 1. */
  integer(number: number, name: string): number;
  /** Unix time in seconds. */
  time(number: number, name: string): number | undefined;
  message(number: number, name: string): Fields;
  messages(number: number, name: string): Fields[];
  textMap(number: number, name: string): [name: string, value: string][];
}

export interface StoredObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly fields: Fields;
}

/**
 * Returns what `read` extracts from the object, or undefined if the value is not a readable Kubernetes object.
 * A frame is inflated, and JSON and CBOR are parsed in full, so a caller on the server's main thread must limit the
 * size of the object.
 */
export function readObject<T>(value: Uint8Array, read: (object: StoredObject) => T): T | undefined {
  try {
    const object = decodeObject(unframed(value));
    return object === undefined ? undefined : read(object);
  } catch (error) {
    if (error instanceof WireError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function decodeObject(value: Uint8Array): StoredObject | undefined {
  const { type } = encodingOf(value);
  if (type === 'protobuf') {
    // A runtime.Unknown wraps the object.
    const wrapper = protobufFields(value.subarray(PROTOBUF_MAGIC.length));
    const typeMeta = wrapper.message(1, 'typeMeta');
    const fields = wrapper.message(2, 'raw');
    return { apiVersion: typeMeta.text(1, 'apiVersion'), kind: typeMeta.text(2, 'kind'), fields };
  }
  if (type !== 'json' && type !== 'cbor') return undefined;
  const document: unknown = type === 'json' ? JSON.parse(textOf(value)) : decodeCbor(value);
  const { apiVersion, kind } = asRecord(document);
  if (typeof apiVersion !== 'string' || typeof kind !== 'string') return undefined;
  return { apiVersion, kind, fields: documentFields(document) };
}

const VARINT = 0;
const LENGTH_DELIMITED = 2;

function protobufFields(bytes: Uint8Array): Fields {
  function all<T>(number: number, wireType: number, read: (reader: WireReader) => T): T[] {
    const found: T[] = [];
    const reader = new WireReader(bytes);
    while (reader.more()) {
      const tag = reader.tag();
      if (tag === number * 8 + wireType) found.push(read(reader));
      else reader.skip(tag);
    }
    return found;
  }
  const chunks = (number: number): Uint8Array[] => all(number, LENGTH_DELIMITED, (reader) => reader.bytes());
  const last = (number: number): Uint8Array => chunks(number).at(-1) ?? EMPTY;
  const messages = (number: number): Fields[] => chunks(number).map(protobufFields);
  return {
    encodedBytes: bytes.length,
    text: (number) => textOf(last(number)),
    texts: (number) => chunks(number).map(textOf),
    integer: (number) => all(number, VARINT, (reader) => reader.int64()).at(-1) ?? 0,
    time: (number) => {
      // Go's zero time is written as an empty message.
      const time = last(number);
      return time.length === 0 ? undefined : protobufFields(time).integer(1, 'seconds');
    },
    message: (number) => protobufFields(last(number)),
    messages,
    textMap: (number) => messages(number).map((entry) => [entry.text(1, 'key'), entry.text(2, 'value')]),
  };
}

function documentFields(document: unknown): Fields {
  const record = asRecord(document);
  const list = (name: string): unknown[] => (Array.isArray(record[name]) ? record[name] : []);
  return {
    encodedBytes: 0,
    text: (_, name) => asText(record[name]),
    texts: (_, name) => list(name).map(asText),
    integer: (_, name) => (typeof record[name] === 'number' ? record[name] : Number(record[name] === true)),
    time: (_, name) => {
      // oxlint-disable-next-line no-restricted-globals -- parsing does not read the clock
      const ms = Date.parse(asText(record[name]));
      return Number.isNaN(ms) ? undefined : ms / 1000;
    },
    message: (_, name) => documentFields(record[name]),
    messages: (_, name) => list(name).map(documentFields),
    textMap: (_, name) => Object.entries(asRecord(record[name])).map(([key, value]) => [key, asText(value)]),
  };
}

function asRecord(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

function asText(value: unknown): string {
  return typeof value === 'string' ? value : '';
}
