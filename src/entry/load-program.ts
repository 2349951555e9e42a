/**
 * Runs the bundled program with V8's code cache from an earlier start, which saves two thirds of the CPU time of
 * loading it (docs/internals/adr/0006-start.md).
 */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import { REAL_TIMERS } from '#adapters/platform/real-timers.ts';
import type { startServer } from './public-api.ts';

export interface Program {
  /**
   * Runs this process's command line. Resolves to true once a server is serving, or to false when another command has
   * finished.
   */
  command: () => Promise<boolean>;
  startServer: typeof startServer;
}

export interface LoadedProgram {
  readonly program: Program;
  /** Writes the code cache for later starts, if there is none yet and the directory is writable. */
  readonly keepCodeIfNew: () => void;
}

type Run = (require: NodeJS.Require, quorateUrl: string, quorateProgram: Program, timers: typeof REAL_TIMERS) => void;

/**
 * Loads `file` from the directory of `url`, the calling module. The names of the file and its cache change with its
 * content.
 */
export function loadProgram(url: string, file: string): LoadedProgram {
  const path = join(dirname(fileURLToPath(url)), file);
  // V8 rejects a cache from another V8 version, but not one from another CPU architecture.
  const cache = `${path}.${process.version}-${process.arch}.cache`;
  const cachedData = readIfThere(cache);
  // The bundle is ASCII. The cache stores the script's name, which must not depend on the folder of the build.
  const script = new Script(readFileSync(path, 'latin1'), { filename: file, ...(cachedData && { cachedData }) });
  const program = {} as Program;
  (script.runInThisContext() as Run)(createRequire(path), url, program, REAL_TIMERS);
  let isKept = cachedData !== undefined;
  const keepCodeIfNew = (): void => {
    if (!isKept) writeFileAtomic(cache, script.createCachedData());
    isKept = true;
  };
  return { program, keepCodeIfNew };
}

function readIfThere(path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch {
    return undefined;
  }
}

/** Atomic, because a cache truncated by a power failure would be taken for a complete one. */
function writeFileAtomic(path: string, content: Uint8Array): void {
  const unfinished = `${path}.${process.pid}`;
  try {
    const file = openSync(unfinished, 'wx', 0o644);
    try {
      writeSync(file, content);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(unfinished, path);
  } catch {
    // The directory belongs to another user, or is read-only or full. Each start then compiles the source.
    rmSync(unfinished, { force: true });
  }
}
