/** `npm start [-- flags]`: sets up what is missing, then runs the server with the flags. */
import { spawn } from 'node:child_process';
import { fstatSync } from 'node:fs';
import { isatty } from 'node:tty';
import {
  ensureBundle,
  ensureDependencies,
  ensureGenerated,
  ignoreDebugSignal,
  serverCommand,
  serverEnvironment,
} from './setup.mjs';

ignoreDebugSignal();
ensureDependencies();
ensureGenerated();
ensureBundle();

// npm has already undone nohup. Its redirections remain: no input from a terminal, and the output in a file.
const isDetached = !isatty(0) && !isatty(2) && fstatSync(1).isFile();
const env = isDetached ? { QUORATE_NOHUP: '1', ...serverEnvironment } : serverEnvironment;

const [file, ...args] = serverCommand;
const server = spawn(file, [...args, ...process.argv.slice(2)], { stdio: 'inherit', env });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => server.kill(signal));
server.on('exit', (code, signal) => {
  if (signal !== null) {
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  } else {
    process.exitCode = code ?? 1;
  }
});
