/** Extracts what the dashboard shows of a Kubernetes object from a stored value. */
import { encodingOf } from '../../kubernetes/encoding.ts';
import { metadataOf } from '../../kubernetes/metadata.ts';
import type { ObjectView } from '../../ui/cluster-view.ts';

export type ObjectFacts = Omit<ObjectView, 'key'>;

/** JSON and CBOR must be parsed in full, and a larger value would block the event loop too long. */
const PARSED_BYTES_MAX = 256 * 1024;
const LABELS_MAX = 64;

/** Returns undefined if the value is not a Kubernetes object. */
export function objectFacts(value: Uint8Array): ObjectFacts | undefined {
  if (value.length > PARSED_BYTES_MAX && encodingOf(value).type !== 'protobuf') return undefined;
  const metadata = metadataOf(value);
  if (metadata === undefined) return undefined;
  const { apiVersion, kind, name, namespace, labels, createdSeconds } = metadata;
  return {
    apiVersion,
    kind,
    name,
    namespace,
    labels: labels.slice(0, LABELS_MAX),
    ...(createdSeconds !== undefined && { createdSeconds }),
  };
}
