/** The kinds of disk that a device can imitate. */

export interface Profile {
  readonly readMs: number;
  readonly writeMs: number;
  /** 0: the disk has no volatile cache, so the kernel sends no flushes. */
  readonly flushMs: number;
  /** 0: no limit. */
  readonly iops: number;
  readonly megabytesPerSecond: number;
}

export const PROFILES = {
  cloud: { readMs: 0.4, writeMs: 0.5, flushMs: 0, iops: 3000, megabytesPerSecond: 125 },
  network: { readMs: 1, writeMs: 2, flushMs: 0, iops: 3000, megabytesPerSecond: 125 },
  consumer: { readMs: 0.2, writeMs: 0.2, flushMs: 8, iops: 0, megabytesPerSecond: 400 },
  slow: { readMs: 5, writeMs: 10, flushMs: 0, iops: 500, megabytesPerSecond: 60 },
} as const satisfies Record<string, Profile>;

export type ProfileName = keyof typeof PROFILES;

/** For everything that is not measured. */
export const INSTANT: Profile = { readMs: 0, writeMs: 0, flushMs: 0, iops: 0, megabytesPerSecond: 0 };
