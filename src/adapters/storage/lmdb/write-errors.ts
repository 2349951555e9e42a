/**
 * Linux reports a write error once per file descriptor, and LMDB has two for its data file. After a commit fails to
 * sync its pages, the next commit would get the same error on the other descriptor when it writes its meta page. LMDB
 * would then fail permanently. Syncing each descriptor once consumes the error.
 */
import { fdatasync, readdirSync, readlinkSync, realpathSync } from 'node:fs';

const DESCRIPTORS = '/proc/self/fd';

/** Syncs each of this process's descriptors of the file, ignoring errors, and then calls `done`. */
export function consumeWriteErrors(path: string, done: () => void): void {
  let left = 1;
  const synced = (): void => {
    if (--left === 0) done();
  };
  for (const descriptor of descriptorsOf(path)) {
    left++;
    fdatasync(descriptor, synced);
  }
  synced();
}

function descriptorsOf(path: string): number[] {
  try {
    const file = realpathSync(path);
    return readdirSync(DESCRIPTORS)
      .filter((name) => targetOf(name) === file)
      .map(Number);
  } catch {
    return []; // This system has no /proc.
  }
}

function targetOf(descriptor: string): string | undefined {
  try {
    return readlinkSync(`${DESCRIPTORS}/${descriptor}`);
  } catch {
    return undefined; // The descriptor that listed the directory is closed by now.
  }
}
