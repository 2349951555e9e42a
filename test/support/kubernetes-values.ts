/** Protobuf values as kube-apiserver stores them: a magic prefix, then the object wrapped in runtime.Unknown. */
import { deflateRawSync } from 'node:zlib';
import { crc32c } from '#core/base/crc32c.ts';

export interface StoredObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly namespace?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly createdSeconds?: number;
  readonly uid?: string;
  readonly deletionSeconds?: number;
  readonly owners?: readonly { kind: string; name: string; uid: string; apiVersion?: string; isController?: boolean }[];
  readonly managers?: readonly { manager: string; timeSeconds: number; subresource?: string }[];
  /** What follows the metadata, encoded: spec and status, or the data of a Secret. */
  readonly rest?: Buffer | undefined;
}

export function storedObject(object: StoredObject): Buffer {
  const { apiVersion, kind, name, namespace = '', labels = {}, annotations = {}, createdSeconds } = object;
  const metadata = Buffer.concat([
    field(1, name),
    field(2, ''),
    field(3, namespace),
    field(5, object.uid ?? '0b8b0c1e-8f6c-4d0e-9d3c-2f6d9c1a7b55'),
    time(8, createdSeconds),
    time(9, object.deletionSeconds),
    ...Object.entries(labels).map((entry) => field(11, pair(entry))),
    ...Object.entries(annotations).map((entry) => field(12, pair(entry))),
    ...(object.owners ?? []).map((owner) =>
      message(
        13,
        field(1, owner.kind),
        field(3, owner.name),
        field(4, owner.uid),
        field(5, owner.apiVersion ?? 'v1'),
        integer(6, Number(owner.isController === true)),
      ),
    ),
    ...(object.managers ?? []).map(({ manager, timeSeconds, subresource = '' }) =>
      message(17, field(1, manager), field(2, 'Update'), time(4, timeSeconds), field(8, subresource)),
    ),
  ]);
  const raw = Buffer.concat([field(1, metadata), object.rest ?? Buffer.alloc(0)]);
  const typeMeta = Buffer.concat([field(1, apiVersion), field(2, kind)]);
  return Buffer.concat([Buffer.from('k8s\0'), field(1, typeMeta), field(2, raw), field(3, ''), field(4, '')]);
}

/** The data of a Secret. */
export function secretData(data: Readonly<Record<string, string>>): Buffer {
  return Buffer.concat(Object.entries(data).map((entry) => field(2, pair(entry))));
}

function pair([key, value]: [string, string]): Buffer {
  return Buffer.concat([field(1, key), field(2, value)]);
}

function time(number: number, seconds: number | undefined): Buffer {
  return seconds === undefined ? Buffer.alloc(0) : message(number, integer(1, seconds));
}

export function message(number: number, ...fields: Buffer[]): Buffer {
  return field(number, Buffer.concat(fields));
}

export function integer(number: number, value: number): Buffer {
  return Buffer.concat([varint(number << 3), varint(value)]);
}

export function field(number: number, content: string | Buffer): Buffer {
  const bytes = Buffer.from(content);
  return Buffer.concat([varint((number << 3) | 2), varint(bytes.length), bytes]);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  return Buffer.from([...bytes, rest]);
}

/** An object as the API server's storage compression writes it. */
export function compressed(object: Uint8Array, declaredBytes = object.length): Buffer {
  return frame(1, Buffer.concat([integer(1, declaredBytes).subarray(1), deflateRawSync(object)]));
}

export function frame(algorithm: number, body: Uint8Array): Buffer {
  const head = Buffer.from([...Buffer.from('\0k8s'), algorithm]);
  const checksum = Buffer.alloc(4);
  checksum.writeUInt32LE(crc32c(crc32c(0, head), body));
  return Buffer.concat([head, checksum, body]);
}
