/** Recognises and describes Kubernetes objects. The contents of a Secret are never displayed. */
import type { KeyValue } from './key-value.ts';
import { keyText } from '#core/base/key-text.ts';
import { utf8Decode } from '#core/base/utf8.ts';
import type { ObjectView } from './cluster-view.ts';
import { duration } from './format.ts';
import { headOf } from './value-text.ts';

/** Where API servers keep their objects: those of most distributions, and OpenShift's. */
const OBJECTS = ['/registry/', '/kubernetes.io/', 'kubernetes.io/'];
const MARK = 'k8s\0';
/** The API server's compression frame, which only the server decodes. */
const FRAME_MARK = '\0k8s';
/** The beginning of a runtime.Unknown: the length of its first field, TypeMeta, and within that apiVersion and kind. */
const TYPE_META = /^k8s\0\n.\n.([\w./-]*)[^\w./-].(\w+)/s;
const JSON_KIND = /"kind"\s*:\s*"Secret"/;
const HEAD_BYTES = 300;

export function isObjectKey(key: Uint8Array): boolean {
  return OBJECTS.some((prefix) => startsWith(key, prefix));
}

export function isSecretKey(key: Uint8Array): boolean {
  return OBJECTS.some((prefix) => startsWith(key, `${prefix}secrets/`));
}

/** Recognises a Secret by its key or, for API servers with a custom prefix, by its value. */
export function isSecret({ key, value }: Pick<KeyValue, 'key' | 'value'>): boolean {
  if (isSecretKey(key)) return true;
  if (startsWith(value, FRAME_MARK)) return utf8Decode(key)?.includes('/secrets/') === true;
  if (isPacked(value)) return typeOf(value)?.kind === 'Secret';
  const text = value[0] === 0x7b ? utf8Decode(value) : undefined;
  // Objects that refer to a Secret match JSON_KIND too, so confirm by parsing.
  return text !== undefined && JSON_KIND.test(text) && isSecretJson(text);
}

function isSecretJson(text: string): boolean {
  try {
    const { apiVersion, kind } = JSON.parse(text) as Record<string, unknown>;
    return apiVersion === 'v1' && kind === 'Secret';
  } catch {
    return false;
  }
}

/** Whether the value is a protobuf-encoded or compressed Kubernetes object. */
export function isPacked(value: Uint8Array): boolean {
  return startsWith(value, MARK) || startsWith(value, FRAME_MARK);
}

/** What kind of object this is, if it is one in protobuf. */
export function typeOf(value: Uint8Array): { readonly apiVersion: string; readonly kind: string } | undefined {
  const [, apiVersion, kind] = TYPE_META.exec(textOf(value, HEAD_BYTES)) ?? [];
  return apiVersion === undefined || kind === undefined ? undefined : { apiVersion, kind };
}

/** A one-line preview: the start of the value, or the type of a Kubernetes object. */
export function preview({ value, isSecret: isHidden }: KeyValue, bytesMax: number): string {
  if (isHidden) return 'Secret';
  if (startsWith(value, FRAME_MARK)) return 'Compressed object';
  const type = isPacked(value) ? typeOf(value) : undefined;
  return type === undefined ? keyText(headOf(value, bytesMax)) : `${type.apiVersion} ${type.kind}`;
}

/** One line: what it is and how old. */
export function summary(object: ObjectView): string {
  return object.opaque ?? `${object.kind}, ${ageOf(object)} old`;
}

export function objectFacts(object: ObjectView): [string, string][] {
  if (object.opaque !== undefined) return [['Value', object.opaque]];
  const facts: [string, string][] = [
    ['Kind', object.kind],
    ['API version', object.apiVersion],
    ['Name', object.name],
    ['Namespace', object.namespace === '' ? 'none' : object.namespace],
    ['Age', ageOf(object)],
  ];
  const labels = object.labels.map(([name, value]) => `${name}=${value}`);
  return [...facts, ['Labels', labels.length === 0 ? 'none' : labels.join(', ')]];
}

function ageOf({ createdSeconds }: ObjectView): string {
  return createdSeconds === undefined ? 'unknown' : duration(Math.max(0, Date.now() / 1000 - createdSeconds));
}

function startsWith(bytes: Uint8Array, prefix: string): boolean {
  return textOf(bytes, prefix.length) === prefix;
}

/** The first bytes, one character each. */
function textOf(bytes: Uint8Array, length: number): string {
  return String.fromCharCode(...bytes.subarray(0, length));
}
