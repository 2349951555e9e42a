/**
 * Reads the metadata of a stored Kubernetes object. ObjectMeta is field 1 of every kind.
 * Annotations are not read, because they may contain a Secret's data.
 */
import { encodingOf } from './encoding.ts';
import { readObject, type Fields } from './fields.ts';
import { isFramed, unframed } from './frame.ts';

export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
  readonly isController: boolean;
}

/** An entry of `managedFields`. */
export interface FieldManager {
  readonly manager: string;
  /** `Update` or `Apply`. */
  readonly operation: string;
  /** Such as `status`; empty for the object itself. */
  readonly subresource: string;
  /** When this manager last changed its fields. */
  readonly timeSeconds: number | undefined;
}

/** Times are Unix times. The strings come from the value and may contain any character: escape them before display. */
export interface ObjectMetadata {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  /** Empty for a cluster-scoped object. */
  readonly namespace: string;
  readonly uid: string;
  readonly createdSeconds: number | undefined;
  /** `deletionTimestamp`: set once the object's deletion has begun. */
  readonly deletionSeconds: number | undefined;
  readonly labels: readonly (readonly [name: string, value: string])[];
  readonly owners: readonly OwnerReference[];
  readonly managers: readonly FieldManager[];
}

/** Returns undefined if the value is encrypted, malformed or not a Kubernetes object. See readObject for the cost. */
export function metadataOf(value: Uint8Array): ObjectMetadata | undefined {
  return readObject(value, ({ apiVersion, kind, fields }) => {
    const metadata = fields.message(1, 'metadata');
    return {
      apiVersion,
      kind,
      name: metadata.text(1, 'name'),
      namespace: metadata.text(3, 'namespace'),
      uid: metadata.text(5, 'uid'),
      createdSeconds: metadata.time(8, 'creationTimestamp'),
      deletionSeconds: metadata.time(9, 'deletionTimestamp'),
      labels: metadata.textMap(11, 'labels'),
      owners: metadata.messages(13, 'ownerReferences').map(ownerReference),
      managers: metadata.messages(17, 'managedFields').map(fieldManager),
    };
  });
}

/** Parsing more would block the event loop too long. JSON and CBOR are parsed in full, and of protobuf only the metadata. */
const PARSED_BYTES_MAX = 256 * 1024;

/** As metadataOf, for the server's main thread: also returns undefined for a value that is too large to parse there. */
export function quickMetadataOf(stored: Uint8Array): ObjectMetadata | undefined {
  const value = unframed(stored, PARSED_BYTES_MAX);
  if (isFramed(value)) return undefined;
  const isProtobuf = encodingOf(value).type === 'protobuf';
  const parsed = isProtobuf
    ? readObject(value, ({ fields }) => fields.message(1, 'metadata').encodedBytes)
    : value.length;
  return parsed === undefined || parsed > PARSED_BYTES_MAX ? undefined : metadataOf(value);
}

/** The manager that changed the object last, as far as `managedFields` shows: its times have a resolution of one second. */
export function lastManager({ managers }: ObjectMetadata): FieldManager | undefined {
  return managers.toSorted((a, b) => (a.timeSeconds ?? 0) - (b.timeSeconds ?? 0)).at(-1);
}

function ownerReference(fields: Fields): OwnerReference {
  return {
    apiVersion: fields.text(5, 'apiVersion'),
    kind: fields.text(1, 'kind'),
    name: fields.text(3, 'name'),
    uid: fields.text(4, 'uid'),
    isController: fields.integer(6, 'controller') !== 0,
  };
}

function fieldManager(fields: Fields): FieldManager {
  return {
    manager: fields.text(1, 'manager'),
    operation: fields.text(2, 'operation'),
    subresource: fields.text(8, 'subresource'),
    timeSeconds: fields.time(4, 'time'),
  };
}
