/** Builds large events and responses from the stored values themselves, without copying them. */

/** Encoded bytes in several arrays, which other responses share. */
export interface Segments {
  readonly segments: readonly Uint8Array[];
  readonly length: number;
}

export type Encoded = Uint8Array | Segments;

/** A shorter message is cheaper to send from one array. */
export const SEGMENTED_BYTES_MIN = 8 * 1024;
/** A shorter array is cheaper to copy than to queue. */
const REFERENCED_BYTES_MIN = 4096;

/**
 * Concatenates `parts`, but references each long one that fills its buffer. A view is copied, because a slow client
 * would otherwise retain more memory than its backlog shows.
 */
export function joinSegments(parts: readonly Uint8Array[]): Encoded {
  const segments: Uint8Array[] = [];
  let length = 0;
  let copyFrom = 0;
  for (const [at, part] of parts.entries()) {
    length += part.length;
    if (part.length < REFERENCED_BYTES_MIN || part.length !== part.buffer.byteLength) continue;
    if (copyFrom < at) segments.push(concat(parts.slice(copyFrom, at)));
    segments.push(part);
    copyFrom = at + 1;
  }
  if (copyFrom === 0) return concat(parts);
  if (copyFrom < parts.length) segments.push(concat(parts.slice(copyFrom)));
  return { segments, length };
}

/** As concatBytes, for more parts than a call can have arguments. */
function concat(parts: readonly Uint8Array[]): Uint8Array {
  const out = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    out.set(part, at);
    at += part.length;
  }
  return out;
}
