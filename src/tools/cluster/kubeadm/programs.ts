/** Runs the node's own tools. */
import { spawnSync } from 'node:child_process';
import { safeText } from '#core/base/key-text.ts';

/** Returns the standard output. */
export function run(program: string, args: readonly string[], input = ''): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, { encoding: 'utf8', input, maxBuffer: 1 << 26 });
  if (status === 0) return stdout;
  const cause = stderr?.trim().split('\n').at(-1) || (error?.message ?? `status ${status}`);
  throw new Error(safeText(`\`${program} ${args.join(' ')}\` failed: ${cause}`));
}

/** undefined if the program fails, or is not installed. */
export function attempt(program: string, args: readonly string[]): string | undefined {
  try {
    return run(program, args);
  } catch {
    return undefined;
  }
}
