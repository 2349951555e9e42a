/** `npm test [-- vitest arguments]`: sets up what is missing, then runs one suite of test/suites.ts. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import {
  ensureBundle,
  ensureDependencies,
  ensureGenerated,
  root,
  say,
  serverCommand,
  serverEnvironment,
} from './setup.mjs';

ensureDependencies();
ensureGenerated();
ensureBundle();

const fetched = spawnSync('bash', [join(root, 'scripts', 'fetch-etcd.sh')], { cwd: root, stdio: ['ignore', 2, 2] });
// Tests that lack etcd say so themselves. A wrong ETCD_BIN_DIR must not select another etcd.
if (fetched.status !== 0 && process.env.ETCD_BIN_DIR) process.exit(1);
if (fetched.status !== 0) say('could not download etcd; the tests use one on the PATH, if there is one');

const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
// Test the bundle that `npm start` runs. It also starts three times as fast as the sources.
const env = { QUORATE_COMMAND: JSON.stringify(serverCommand), ...serverEnvironment };
const { status } = spawnSync(process.execPath, [vitest, 'run', ...process.argv.slice(2)], {
  cwd: root,
  stdio: 'inherit',
  env,
});
process.exitCode = status ?? 1;
