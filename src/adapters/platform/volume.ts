/** Free space of volumes. statfs blocks on a network or FUSE file system that hangs, so it is polled off the main thread. */
import { statfs, statfsSync, statSync, type StatsFs } from 'node:fs';
import type { VolumeSpace } from '#core/ports/volume.ts';

const POLL_MS = 100;
/** Polling ends after this many polls without a caller. A running member asks every second (VolumeGuard.refresh). */
const UNASKED_POLLS_MAX = 50;

interface Polled {
  space: VolumeSpace | undefined;
  readonly device: number | undefined;
  unaskedPolls: number;
}

const volumes = new Map<string, Polled>();

/** The space on the volume that holds `dir`, as of the last poll. Only the call that starts the polling blocks. */
export function volumeSpace(dir: string): VolumeSpace | undefined {
  let volume = volumes.get(dir);
  if (volume === undefined) {
    const space = spaceNow(dir);
    volume = { space, device: space?.device, unaskedPolls: 0 };
    volumes.set(dir, volume);
    poll(dir, volume);
  }
  volume.unaskedPolls = 0;
  return volume.space;
}

/** One call at a time, so that a hung volume takes one thread of the pool. */
function poll(dir: string, volume: Polled): void {
  if (++volume.unaskedPolls > UNASKED_POLLS_MAX) {
    volumes.delete(dir);
    return;
  }
  const refresh = (): void =>
    statfs(dir, (error, stats) => {
      const space = error === null ? spaceOf(stats) : undefined;
      volume.space = space && { ...space, device: volume.device };
      poll(dir, volume);
    });
  setTimeout(refresh, POLL_MS).unref();
}

/** Blocks until the volume responds. */
export function spaceNow(dir: string): VolumeSpace | undefined {
  try {
    const space = spaceOf(statfsSync(dir));
    return space && { ...space, device: statSync(dir).dev };
  } catch {
    return undefined;
  }
}

/** Blocks are counted in `frsize`. On virtiofs, `bsize` is 256 times as large. */
export function spaceOf({ bavail, blocks, frsize }: StatsFs): VolumeSpace | undefined {
  return blocks > 0 ? { freeBytes: bavail * frsize, totalBytes: blocks * frsize } : undefined;
}
