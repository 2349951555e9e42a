/**
 * Reads a data file into the page cache after a reboot: in order, in large requests, and off this thread. A list would
 * otherwise wait for the disk once per value.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { readNewestCommit } from './meta-pages.ts';
import { usedChunks } from './page-audit.ts';

/** A request's read or a write to the WAL queues behind this much. */
const READ_BYTES = 1024 ** 2;
/** The number of used pages that are read to learn whether the file is cached. */
const PROBES = 16;
/** A smaller database is cached after a few page faults. */
const USED_BYTES_MIN = 8 * 1024 ** 2;

export interface WarmUpOptions {
  readonly path: string;
  /** An open descriptor of the file. It is used only within the call, during which no commit may be in flight. */
  readonly fd: number;
  /** A file that needs more of the page cache is not read, because its end would evict its start, and the index. */
  readonly bytesMax: number;
  readonly signal: AbortSignal;
  /** Grows whenever this process reads from a disk. */
  readonly diskReads?: () => number;
}

/** Skips the free pages, and a file that is cached already. Resolves to the bytes read. An error only ends the warm-up. */
export async function warmUp(options: WarmUpOptions): Promise<number> {
  const { path, fd, bytesMax, signal, diskReads = (): number => process.resourceUsage().fsRead } = options;
  let file: FileHandle | undefined;
  let readBytes = 0;
  try {
    const positions = usedChunks(fd, readNewestCommit(fd), READ_BYTES);
    const bytes = positions.length * READ_BYTES;
    if (bytes < USED_BYTES_MIN || bytes > bytesMax) return 0;
    file = await open(path, 'r');
    if (await isCached(file, positions, diskReads)) return 0;
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
    // In ascending order, the kernel's read-ahead would queue several more requests.
    for (const position of positions.toReversed()) {
      if (signal.aborted) break;
      readBytes += (await file.read(buffer, 0, READ_BYTES, position)).bytesRead;
    }
  } catch {
    // Reporting an unreadable page is left to the request that needs it, and to the scrub.
  } finally {
    await file?.close().catch(() => {});
  }
  return readBytes;
}

/** A few misses prove nothing, because the reads of other threads count too. */
async function isCached(file: FileHandle, positions: readonly number[], diskReads: () => number): Promise<boolean> {
  for (let probe = 0, misses = 0; probe < PROBES; probe++) {
    const before = diskReads();
    await file.read(new Uint8Array(1), 0, 1, positions[Math.floor(((probe + 0.5) / PROBES) * positions.length)]);
    if (diskReads() > before && ++misses >= PROBES / 4) return false;
  }
  return true;
}
