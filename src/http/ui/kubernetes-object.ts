/**
 * Extracts the kind, name and labels of a Kubernetes object from a stored value.
 *
 * The API server writes protobuf after a magic prefix (runtime.Unknown wraps the object), or JSON for custom resources.
 * ObjectMeta is field 1 of every kind and always has the same fields. Annotations are not read, because they may
 * contain a Secret's data.
 */
import { WireError, WireReader } from '../../base/wire.ts';
import type { ObjectView } from '../../ui/cluster-view.ts';

export type ObjectFacts = Omit<ObjectView, 'key'>;

type Facts = { -readonly [Name in keyof ObjectFacts]: ObjectFacts[Name] };
type Field = (reader: WireReader) => void;

const MARK = Buffer.from('k8s\0');
/** JSON must be parsed in full, and a larger value would block the event loop too long. */
const JSON_BYTES_MAX = 256 * 1024;
const LABELS_MAX = 64;
const BRACE = 0x7b;

/** Returns undefined if the value is not a Kubernetes object. */
export function objectFacts(value: Uint8Array): ObjectFacts | undefined {
  if (value[0] === BRACE && value.length <= JSON_BYTES_MAX) return fromJson(value);
  if (Buffer.compare(value.subarray(0, MARK.length), MARK) !== 0) return undefined;
  try {
    return fromProtobuf(value.subarray(MARK.length));
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

function noFacts(): Facts {
  return { apiVersion: '', kind: '', name: '', namespace: '', labels: [] };
}

function fromProtobuf(bytes: Uint8Array): ObjectFacts {
  const facts = noFacts();
  const labels: [string, string][] = [];
  const typeMeta = { 1: textInto(facts, 'apiVersion'), 2: textInto(facts, 'kind') };
  const label: Field = (reader) => {
    const entry = { name: '', value: '' };
    readFields(reader.bytes(), { 1: textInto(entry, 'name'), 2: textInto(entry, 'value') });
    if (labels.length < LABELS_MAX) labels.push([entry.name, entry.value]);
  };
  const time: Field = (reader) => {
    const seconds: Field = (inner) => void (facts.createdSeconds = inner.int64());
    readFields(reader.bytes(), { 1: seconds }, VARINT);
  };
  const metadata = { 1: textInto(facts, 'name'), 3: textInto(facts, 'namespace'), 8: time, 11: label };
  const object: Field = (reader) => readFields(reader.bytes(), { 1: (inner) => readFields(inner.bytes(), metadata) });
  readFields(bytes, { 1: (reader) => readFields(reader.bytes(), typeMeta), 2: object });
  return { ...facts, labels };
}

const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Calls the reader for each field number. Skips fields that have no reader or a different wire type. */
function readFields(bytes: Uint8Array, fields: Readonly<Record<number, Field>>, type = LENGTH_DELIMITED): void {
  const reader = new WireReader(bytes);
  while (reader.more()) {
    const tag = reader.tag();
    const read = (tag & 7) === type ? fields[tag >>> 3] : undefined;
    if (read === undefined) reader.skip(tag);
    else read(reader);
  }
}

function textInto<Name extends string>(target: Record<Name, string>, name: Name): Field {
  // The text is only displayed, so invalid UTF-8 may become replacement characters.
  return (reader) => void (target[name] = Buffer.from(reader.bytes()).toString() as (typeof target)[Name]);
}

function fromJson(value: Uint8Array): ObjectFacts | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(Buffer.from(value).toString());
  } catch {
    return undefined;
  }
  const { apiVersion, kind, metadata } = record(parsed);
  if (typeof apiVersion !== 'string' || typeof kind !== 'string') return undefined;
  const { name, namespace, labels, creationTimestamp } = record(metadata);
  const createdMs = typeof creationTimestamp === 'string' ? Date.parse(creationTimestamp) : NaN;
  return {
    apiVersion,
    kind,
    name: text(name),
    namespace: text(namespace),
    labels: Object.entries(record(labels))
      .slice(0, LABELS_MAX)
      .map(([label, given]) => [label, text(given)]),
    ...(Number.isFinite(createdMs) && { createdSeconds: createdMs / 1000 }),
  };
}

function record(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : '';
}
