/** The volumes that a member's data lie on. */
export interface VolumeSpace {
  /** What this process may still write. */
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Equal for two directories on the same volume. */
  readonly device?: number | undefined;
  /** A defragmentation's copy is taking space, which `freeBytes` may still include. */
  readonly hasCopy?: boolean;
}

/** Returns the current figures; undefined if the system does not report them. */
export type StatVolume = () => VolumeSpace | undefined;

/** The free space that a defragmentation's copy leaves to the WAL: half of VolumeGuard's base reserve. */
export function copyFloorBytes({ totalBytes }: VolumeSpace): number {
  return Math.min(totalBytes / 40, 64 * 1024 ** 2);
}
