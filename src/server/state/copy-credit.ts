/**
 * Counts the space of a defragmentation's copy as free, so that the copy does not raise NOSPACE for the whole cluster.
 * That space returns in either case: the copy replaces a file that is at least as large, or it is removed.
 */
import type { Clock } from '#core/ports/clock.ts';
import { copyFloorBytes, type StatVolume } from '#core/ports/volume.ts';

/** The former file is freed in the background, and the volume is polled. */
const LINGER_MS = 2000;

/** `copyBytes`: see StoredBackend.copyBytes. */
export function withCopyCredit(statVolume: StatVolume, copyBytes: () => number, clock: Clock): StatVolume {
  let freeBeforeBytes = 0;
  let copy = { bytes: 0, seenMs: -Infinity };
  return () => {
    const [space, bytes, nowMs] = [statVolume(), copyBytes(), clock.monotonicMs()];
    if (space === undefined) return undefined;
    if (bytes > 0) copy = { bytes, seenMs: nowMs };
    if (nowMs - copy.seenMs > LINGER_MS) {
      freeBeforeBytes = space.freeBytes;
      return space;
    }
    const creditBytes = Math.min(copy.bytes, freeBeforeBytes - space.freeBytes);
    // The copy stops at the floor. Well below that, the WAL itself is about to run out of space.
    if (creditBytes <= 0 || space.freeBytes < copyFloorBytes(space) / 2) return { ...space, hasCopy: true };
    return { ...space, hasCopy: true, freeBytes: space.freeBytes + creditBytes };
  };
}
