/**
 * Runs the bundled program, with the code that V8 made of it last time: that saves two thirds of the CPU time that reading it
 * takes (docs/adr/0006-start.md).
 */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import type { startServer } from '../public-api.ts';

export interface Program {
  /** Reads the command line of this process and does what it says. Resolves when that is over, or, to true, when a server serves. */
  command: () => Promise<boolean>;
  startServer: typeof startServer;
}

export interface LoadedProgram {
  readonly program: Program;
  /** Keeps the code that V8 has by now for later starts, where there is none yet and this process may write. */
  readonly keepCodeIfNew: () => void;
}

type Run = (require: NodeJS.Require, quorateUrl: string, quorateProgram: Program) => void;

/** `file`: a name beside `url`, the file of the bundle that asks. Its name changes with its content, and the cache's with it. */
export function loadProgram(url: string, file: string): LoadedProgram {
  const path = join(dirname(fileURLToPath(url)), file);
  // V8 itself refuses code of another version of it, but not that of another processor.
  const cache = `${path}.${process.version}-${process.arch}.cache`;
  const cachedData = readIfThere(cache);
  // The bundle is ASCII.
  const script = new Script(readFileSync(path, 'latin1'), { filename: path, ...(cachedData && { cachedData }) });
  const program = {} as Program;
  (script.runInThisContext() as Run)(createRequire(path), url, program);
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

/** A part of it, after a power failure, would pass for the whole. */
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
    // Installed by another user, or on a disk that is read-only or full: each start reads the text then.
    rmSync(unfinished, { force: true });
  }
}
