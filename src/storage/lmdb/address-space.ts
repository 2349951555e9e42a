/** How much address space a database file is given. Nothing is allocated by it; a file that grows beyond is mapped anew. */
import { statSync } from 'node:fs';

const GIB = 1024 ** 3;
/** Far above any sensible quota. */
const WANTED_GIB = 64;
const LEAST_GIB = 1;
/** Two files are open while one takes the place of the other; the rest is for the process itself. */
const MAPS = 2.5;
/** Under a tight limit: the smallest map, and the address space that a map leaves for the process. */
const TIGHT_BYTES = 64 * 1024 ** 2;
const VARIABLE = 'QUORATE_MAP_GIB';

/** LMDB's add-on ends the process when it gets less than it asks for, so it is found out before. */
export function mapSizeBytes(env: Readonly<Record<string, string | undefined>> = process.env): number {
  const asked = env[VARIABLE];
  if (asked !== undefined) return askedBytes(asked);
  let gib = WANTED_GIB;
  while (gib > LEAST_GIB && !canReserve(gib * MAPS * GIB)) gib /= 2;
  return gib * GIB;
}

/**
 * The map size for a file that is opened now: `wantedBytes`, or less if that no longer fits, as for the second file of a
 * defragmentation. Throws if not even the file itself fits, because LMDB maps all of it.
 */
export function fittingMapBytes(path: string, wantedBytes: number): number {
  const leastBytes = Math.max(statSync(path, { throwIfNoEntry: false })?.size ?? 0, TIGHT_BYTES);
  let bytes = Math.max(wantedBytes, leastBytes);
  while (!canReserve(bytes + TIGHT_BYTES)) {
    if (bytes === leastBytes) {
      throw new Error(
        'it does not fit into the address space; raise the limit (ulimit -v, or LimitAS in a systemd unit)',
      );
    }
    bytes = Math.max(bytes / 2, leastBytes);
  }
  return Math.min(bytes, wantedBytes);
}

/** For emulators, which promise more than they can map. */
function askedBytes(text: string): number {
  const gib = Number(text);
  if (!Number.isInteger(gib) || gib < LEAST_GIB || gib > 1024) {
    throw new Error(`${VARIABLE}=${text}: must be a whole number from ${LEAST_GIB} to 1024`);
  }
  return gib * GIB;
}

/** A buffer that may grow reserves what it may grow to. */
function canReserve(bytes: number): boolean {
  try {
    // Given back at once, and not when the garbage collector comes to it.
    new ArrayBuffer(0, { maxByteLength: bytes }).transferToFixedLength(0);
    return true;
  } catch {
    return false;
  }
}
