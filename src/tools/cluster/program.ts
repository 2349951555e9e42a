/** The command line that runs quorate. It keeps symbolic links, so that an upgrade that switches one reaches the units. */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { isHiddenFromService } from './units.ts';

export type Invocation = Pick<NodeJS.Process, 'argv' | 'execPath' | 'execArgv' | 'env'>;

/** The archive's launcher, which sets Node's options; or else Node itself. */
export function programOf({ argv: [, script = ''], execPath, execArgv, env }: Invocation): string[] {
  // The launcher and Node have resolved the link that the operator typed, so it is looked up again.
  const linkTo = (file: string): string =>
    (env['PATH'] ?? '')
      .split(delimiter)
      .filter((dir) => isAbsolute(dir) && !isHiddenFromService(dir))
      .map((dir) => join(dir, basename(file)))
      .find((path) => realPathOf(path) === realPathOf(file)) ?? file;
  const launcher = join(dirname(script), '../quorate');
  if (realPathOf(dirname(script)) === dirname(execPath) && existsSync(launcher)) return [linkTo(launcher)];
  return [linkTo(execPath), ...execArgv, script];
}

/** The variables that npm's launcher has set (ADR 4), as `NAME=VALUE`. The archive's launcher sets them at each start. */
export function variablesOf(program: readonly string[], env: Invocation['env']): string[] {
  if (program.length === 1) return [];
  return Object.entries(env)
    .filter(([name]) => name.startsWith('MALLOC_') || name === 'UV_THREADPOOL_SIZE')
    .map(([name, value = '']) => `${name}=${value}`);
}

/** A path that cannot be resolved is returned as it is. */
export function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}
