/** Reads the source and the destination side by side, in pages. */
import { compareBytes, concatBytes, equalBytes } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { merged, NOW, scan, withPrefix } from '../undo/history.ts';
import { markerKey } from './marker.ts';
import type { CopyRequest } from './request.ts';

/** At most one side is undefined. */
export interface CopyPair {
  /** In the destination. */
  readonly key: Uint8Array;
  readonly original: KeyValue | undefined;
  readonly copy: KeyValue | undefined;
}

/** In key order, without the marker. */
export async function* pairsAt(request: CopyRequest, revision: number): AsyncGenerator<CopyPair> {
  const { source, destination, prefix, destinationPrefix } = request;
  const marker = markerKey(destinationPrefix);
  const tail = ({ key }: KeyValue): Uint8Array => key.subarray(prefix.length);
  for await (const [original, copy] of merged(
    scan(source, withPrefix(prefix), revision),
    scan(destination, withPrefix(destinationPrefix), NOW),
    (a, b) => compareBytes(tail(a), b.key.subarray(destinationPrefix.length)),
  )) {
    const key = copy?.key ?? concatBytes(destinationPrefix, tail(original as KeyValue));
    if (!equalBytes(key, marker)) yield { key, original, copy };
  }
}
