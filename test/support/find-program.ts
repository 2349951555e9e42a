import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** The path of the first program of this name on the PATH. */
export function findProgram(name: string): string | undefined {
  const dirs = (process.env['PATH'] ?? '').split(delimiter).filter((dir) => dir !== '');
  return dirs.map((dir) => join(dir, name)).find((path) => existsSync(path));
}
