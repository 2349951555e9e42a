/** `node scripts/run.mjs <program> [arguments]`: installs the dependencies that are missing, then runs a program of this repository. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { ensureDependencies, root } from './setup.mjs';

ensureDependencies();

const [program = '', ...args] = process.argv.slice(2);
const running = spawn(process.execPath, [join(root, program), ...args], { cwd: root, stdio: 'inherit' });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => running.kill(signal));
running.on('exit', (code) => {
  process.exitCode = code ?? 1;
});
