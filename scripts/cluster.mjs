/** `npm run cluster [-- flags]`: sets up what is missing, then runs a local cluster for trying quorate out. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import {
  ensureBundle,
  ensureDependencies,
  ensureGenerated,
  ignoreDebugSignal,
  root,
  serverCommand,
  serverEnvironment,
} from './setup.mjs';

ignoreDebugSignal();
ensureDependencies();
ensureGenerated();
ensureBundle();

const main = join(root, 'scripts', 'cluster', 'main.ts');
const cluster = spawn(process.execPath, ['--disable-sigusr1', main, ...process.argv.slice(2)], {
  stdio: 'inherit',
  env: { QUORATE_COMMAND: JSON.stringify(serverCommand), ...serverEnvironment },
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => cluster.kill(signal));
cluster.on('exit', (code) => {
  process.exitCode = code ?? 1;
});
