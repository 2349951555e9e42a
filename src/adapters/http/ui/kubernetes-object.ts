/** Extracts what the dashboard shows of a Kubernetes object from a stored value. */
import { encodingOf } from '#core/kubernetes/encoding.ts';
import { quickMetadataOf } from '#core/kubernetes/metadata.ts';
import type { ObjectView } from '../../../ui/cluster-view.ts';

export type ObjectFacts = Omit<ObjectView, 'key'>;

const LABELS_MAX = 64;

/** Returns undefined if the value is neither a Kubernetes object, nor encrypted or compressed. */
export function objectFacts(value: Uint8Array): ObjectFacts | undefined {
  const metadata = quickMetadataOf(value);
  if (metadata === undefined) {
    const opaque = opaqueText(value);
    return opaque === undefined ? undefined : { apiVersion: '', kind: '', name: '', namespace: '', labels: [], opaque };
  }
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

function opaqueText(value: Uint8Array): string | undefined {
  const encoding = encodingOf(value);
  if (encoding.type === 'framed') return 'Compressed by the API server';
  if (encoding.type === 'compressed') return `Compressed (${encoding.algorithm})`;
  if (encoding.type !== 'encrypted') return undefined;
  const { provider, version, keyName } = encoding;
  return `Encrypted by the API server (${provider} ${version}${keyName === '' ? '' : `, ${keyName}`})`;
}
