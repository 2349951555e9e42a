/** Chooses the map size of a database file. It only reserves address space; a file that outgrows it is remapped. */
import { statSync } from 'node:fs';

const GIB = 1024 ** 3;
/** Far above any sensible quota. */
const WANTED_GIB = 64;
const LEAST_GIB = 1;
/** Two files are mapped while one replaces the other. The remaining half is for the rest of the process. */
const MAPS = 2.5;
/** Under a tight limit: the smallest map, and the address space that a map leaves for the process. */
const TIGHT_BYTES = 64 * 1024 ** 2;
const VARIABLE = 'QUORATE_MAP_GIB';

/** Probes the available address space first, so that the map leaves room for a second file and the process. */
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

/** The override is for emulators, which grant reservations larger than they can map. */
function askedBytes(text: string): number {
  const gib = Number(text);
  if (!Number.isInteger(gib) || gib < LEAST_GIB || gib > 1024) {
    throw new Error(`${VARIABLE}=${text}: must be a whole number from ${LEAST_GIB} to 1024`);
  }
  return gib * GIB;
}

/** Probes with a resizable ArrayBuffer, which reserves address space for its maximum length. */
function canReserve(bytes: number): boolean {
  try {
    // Release the reservation now, without waiting for garbage collection.
    new ArrayBuffer(0, { maxByteLength: bytes }).transferToFixedLength(0);
    return true;
  } catch {
    return false;
  }
}
