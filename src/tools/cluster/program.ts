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

/** A path that cannot be resolved is returned as it is. */
export function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}
