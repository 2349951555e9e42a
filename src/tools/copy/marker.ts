/** The key that marks a prefix as an incomplete copy. It is written before all others, and removed once they are verified. */
import { concatBytes } from '#core/base/bytes.ts';
import { utf8Decode, utf8Encode } from '#core/base/utf8.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';

export function markerKey(prefix: Uint8Array): Uint8Array {
  return concatBytes(prefix, utf8Encode('quorate-copy-incomplete'));
}

export function markerValue(revision: number): Uint8Array {
  return utf8Encode(`an incomplete copy of revision ${revision}: repeat quorate copy, or delete this prefix`);
}

export function markedRevision({ value }: KeyValue): number | undefined {
  const [, revision] = /^an incomplete copy of revision (\d+):/.exec(utf8Decode(value) ?? '') ?? [];
  return revision === undefined ? undefined : Number(revision);
}
