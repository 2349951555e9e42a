/**
 * Reads a new data file into the page cache, off this thread. LMDB writes a compacted copy with O_DIRECT, which
 * bypasses the cache. It reads through a memory map, so each uncached page would block the event loop for a disk read.
 */
import { close, fstat, open, read } from 'node:fs';

const READ_BYTES = 256 * 1024;
/** Pause between background reads, so that they do not monopolize the disk or the kernel's memory reclaim. */
const PAUSE_MS = 1;
/** The start of the file holds the meta pages, which locate the root. */
const HEADER_BYTES = 64 * 1024;
/** The end of a copy holds its root. */
const END_BYTES = 1024 * 1024;

/** Preloads the pages that opening a copy reads. Errors are ignored, because they only cost time. */
export function warmUpEnds(path: string, done: (bytes: number) => void): void {
  openFile(path, (fd, size) => {
    if (fd === undefined) return done(0);
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
    const endStart = Math.max(0, size - END_BYTES);
    const all = { isStopped: false, pauseMs: 0 };
    readPart(fd, buffer, 0, Math.min(HEADER_BYTES, endStart), all, (headerBytes) => {
      readPart(fd, buffer, endStart, size, all, (bytes) => close(fd, () => done(headerBytes + bytes)));
    });
  });
}

/** Preloads the file, or its last `bytesMax`, in the background. */
export class WarmUp {
  readonly #run = { isStopped: false, pauseMs: PAUSE_MS };

  constructor(path: string, bytesMax: number, done: (bytes: number) => void = () => {}) {
    openFile(path, (fd, size) => {
      if (fd === undefined) return done(0);
      const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
      const start = Math.max(0, size - bytesMax);
      readPart(fd, buffer, start, size, this.#run, (bytes) => close(fd, () => done(bytes)));
    });
  }

  /** Called when the file is no longer in use. */
  stop(): void {
    this.#run.isStopped = true;
  }
}

function openFile(path: string, opened: (fd: number | undefined, size: number) => void): void {
  open(path, 'r', (error, fd) => {
    if (error !== null) return opened(undefined, 0);
    fstat(fd, (error, stat) => {
      if (error === null) opened(fd, stat.size);
      else close(fd, () => opened(undefined, 0));
    });
  });
}

interface Run {
  readonly isStopped: boolean;
  readonly pauseMs: number;
}

function readPart(fd: number, buffer: Buffer, from: number, to: number, run: Run, done: (bytes: number) => void): void {
  let at = from;
  const next = (): void => {
    if (at >= to || run.isStopped) return done(at - from);
    read(fd, buffer, 0, Math.min(buffer.length, to - at), at, (error, bytes) => {
      if (error !== null || bytes === 0) return done(at - from);
      at += bytes;
      if (run.pauseMs === 0) next();
      else setTimeout(next, run.pauseMs).unref();
    });
  };
  next();
}
