/** Selects the volumes whose free space a member checks before it accepts writes. */
import { dirname } from 'node:path';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { StatVolume } from '../ports/volume.ts';
import { VolumeGuard } from '../server/state/volume-guard.ts';
import type { MemberState, Platform } from '../bootstrap/member-state.ts';

/** undefined if the platform does not report free space. */
export function volumeGuard(
  { volume }: Platform,
  { databaseDir, backend, buffer, store }: MemberState,
  walDir: string,
  parts: { readonly clock: Clock; readonly logger: Logger },
): VolumeGuard | undefined {
  if (volume === undefined) return undefined;
  // A WAL beside the database is taken to be on the same volume.
  const dirs = dirname(walDir) === dirname(databaseDir) ? [databaseDir] : [databaseDir, walDir];
  return new VolumeGuard({
    ...parts,
    volumes: new Map(dirs.map((dir): [string, StatVolume] => [dir, () => volume(dir)])),
    pendingBytes: () => buffer.bytes + buffer.flushingBytes,
    liveKeys: () => store.liveKeys(),
    reusableBytes: () => Math.max(0, backend.sizeBytes() - backend.sizeInUseBytes()),
  });
}
