import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const dir = tempDir('log-outputs-', afterAll);

it('a log file that cannot be opened fails the start with a one-line error, and no data is created', () => {
  const { file, args } = quorateCommand();
  const path = join(dir, 'missing', 'x.log');
  const dataDir = join(dir, 'data');
  const run = spawnSync(file, [...args, `--data-dir=${dataDir}`, `--log-outputs=stdout,${path}`], { encoding: 'utf8' });
  expect(run.status).toBe(1);
  expect(run.stdout).toBe('');
  expect(run.stderr.trimEnd().split('\n')).toHaveLength(1);
  expect(run.stderr).toContain(`invalid value "stdout,${path}" for flag --log-outputs: ENOENT`);
  expect(existsSync(dataDir)).toBe(false);
});

it(
  'a log file with --enable-log-rotation receives every startup line that stderr does',
  { timeout: 90_000 },
  async () => {
    const path = join(dir, 'quorate.log');
    const flags = [`--log-outputs=stderr,${path}`, '--enable-log-rotation'];
    const server = await startQuorate({ flags, readyTimeoutMs: 60_000 });
    const shown = server.logTail().split('\n');
    // Stop gracefully: a killed process may have written a line to only one output.
    server.signal('SIGTERM');
    await server.exited();
    await server.stop();
    const stored = readFileSync(path, 'utf8').split('\n');
    expect(shown.length).toBeGreaterThan(3);
    expect(stored).toEqual(expect.arrayContaining(shown));
  },
);
