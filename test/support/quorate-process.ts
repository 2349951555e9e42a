import { execFile } from 'node:child_process';
import { readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import nodeEnvironment from '../../scripts/node-environment.json' with { type: 'json' };
import nodeOptions from '../../scripts/node-options.json' with { type: 'json' };
import { commandWords } from '../../scripts/cluster/command-words.ts';
import { type Command, type ServerOptions, ServerProcess } from './server-process.ts';

const REPO = join(dirname(fileURLToPath(import.meta.url)), '../..');
export const KEEP_ALARMS = '--auto-disarm=false';

/**
 * The command that starts quorate: QUORATE_COMMAND if set, otherwise the sources. The variable holds space-separated
 * words, such as `node dist/quorate.mjs`, or a JSON array. `npm test` sets it to the bundle.
 */
export function quorateCommand(): Command {
  const own = commandWords(process.env['QUORATE_COMMAND']);
  const [file, ...args] = own.length > 0 ? own : [process.execPath, join(REPO, 'src/entry/main.ts')];
  return { kind: 'quorate', file: file ?? '', args };
}

/**
 * Without `command`, starts the current version. Its alarms then stay until disarmed, as in etcd, unless a flag
 * overrides this.
 */
export function startQuorate(options: ServerOptions = {}, command?: Command): Promise<ServerProcess> {
  if (command !== undefined) return ServerProcess.start(command, options);
  const flags = [KEEP_ALARMS, ...(options.flags ?? [])];
  return ServerProcess.start(quorateCommand(), { ...options, flags });
}

/**
 * Runs `body` with quorate started from a bundle of the current sources, which starts much faster. An existing
 * QUORATE_COMMAND takes precedence.
 */
export async function withBundle<T>(body: () => Promise<T>): Promise<T> {
  if (process.env['QUORATE_COMMAND'] !== undefined) return body();
  // Below the repository, so that node_modules is found from there.
  const bundle = join(REPO, '.cache', `quorate-${process.pid}.mjs`);
  await promisify(execFile)(process.execPath, [join(REPO, 'scripts/build.ts'), `--outfile=${bundle}`], { cwd: REPO });
  process.env['QUORATE_COMMAND'] = JSON.stringify([process.execPath, ...nodeOptions, bundle]);
  Object.assign(process.env, { ...nodeEnvironment, ...process.env });
  try {
    return await body();
  } finally {
    delete process.env['QUORATE_COMMAND'];
    const files = (await readdir(dirname(bundle))).filter((file) => file.startsWith(`quorate-${process.pid}.`));
    await Promise.all(files.map((file) => rm(join(dirname(bundle), file), { force: true })));
  }
}
