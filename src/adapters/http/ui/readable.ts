/** Turns a user's permissions into the prefixes and keys that the dashboard can offer. */
import type { KeyInterval } from '#core/auth/key-interval.ts';
import { compareBytes, prefixEnd } from '#core/base/bytes.ts';
import { keyText } from '#core/base/key-text.ts';
import type { ReadableView } from '../../../ui/cluster-view.ts';

const OFFERED_MAX = 20;

export function readableViews(parts: readonly KeyInterval[]): ReadableView[] {
  return parts.values().flatMap(viewsOf).take(OFFERED_MAX).toArray();
}

/** Adjacent permissions form one interval, so an interval may hold several prefixes. */
function* viewsOf({ begin, end }: KeyInterval): Generator<ReadableView> {
  let key: Uint8Array | undefined = begin;
  while (key !== undefined && (end === undefined || compareBytes(key, end) < 0)) {
    const next = prefixEnd(key);
    yield { key: keyText(key), isPrefix: end === undefined || (next !== undefined && compareBytes(next, end) <= 0) };
    key = next;
  }
}
