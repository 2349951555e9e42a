import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/**
 * Creates a directory that is removed when the running test ends. For the lifetime of a file or a suite, pass
 * `afterAll`. A concurrent test must pass its context's `onTestFinished`.
 */
export function tempDir(prefix: string, atEnd: (remove: () => void) => void = onTestFinished): string {
  const dir = mkdtempDisposableSync(join(tmpdir(), prefix));
  atEnd(() => dir.remove());
  return dir.path;
}
