import { spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/** Slightly more than two WAL segments. */
const VOLUME_MB = 256;
const BLOCK = Buffer.alloc(1024 * 1024);

/** A tmpfs volume that a test can fill. */
export class SmallVolume {
  readonly #path: string;

  private constructor(path: string) {
    this.#path = path;
  }

  /** Returns undefined without Linux and root. */
  static mount(path: string, megabytes: number = VOLUME_MB): SmallVolume | undefined {
    if (smallVolumesMissing() !== undefined) return undefined;
    mkdirSync(path, { recursive: true });
    const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs', path]);
    return status === 0 ? new SmallVolume(path) : undefined;
  }

  /** Writes until no block is free. */
  fill(): void {
    const file = openSync(this.#filler, 'a');
    try {
      for (const block of [BLOCK, BLOCK.subarray(0, 4096)]) while (fits(file, block));
    } finally {
      closeSync(file);
    }
  }

  /** Takes all free space but about this much. */
  leave(megabytes: number): void {
    const { bavail, bsize } = statfsSync(this.#path);
    const file = openSync(this.#filler, 'a');
    try {
      for (let free = (bavail * bsize) / BLOCK.length; free > megabytes; free--) writeSync(file, BLOCK);
    } finally {
      closeSync(file);
    }
  }

  release(): void {
    rmSync(this.#filler, { force: true });
  }

  remove(): void {
    spawnSync('umount', ['-l', this.#path]);
  }

  get #filler(): string {
    return join(this.#path, 'filler');
  }
}

function fits(file: number, block: Buffer): boolean {
  try {
    return writeSync(file, block) === block.length;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return false;
    throw error;
  }
}

export function smallVolumesMissing(): string | undefined {
  if (process.platform !== 'linux') return 'a small volume is made with tmpfs, which needs Linux';
  if (process.getuid?.() !== 0) return 'a small volume (tmpfs) needs root';
  return undefined;
}
