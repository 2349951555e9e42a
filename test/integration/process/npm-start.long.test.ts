/** What `npm start` prints on a terminal, and elsewhere. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { shellWord } from '#core/base/shell-word.ts';
import { freePorts } from '../../support/free-port.ts';
import { lacks, LINUX, program } from '../../support/needs.ts';
import { WAIT_MS, workDirectory } from '../cluster-commands/folder-machine.ts';

test.skipIf(lacks(LINUX, program('script'))).for([
  ['a terminal', '', /^\d\d:\d\d:\d\d INFO +ready to serve[^]*serves at (\S+)\. [^]*etcdctl --endpoints=\1 put/m],
  ['a pipe', '2>&1 | (trap "" INT; cat)', /^\{"level":"info".*"msg":"ready to serve/m],
] as const)('the log on %s, until Ctrl-C', { timeout: 2 * WAIT_MS }, async ([, redirection, expected]) => {
  const port = await freePorts(2);
  const words = [
    process.execPath,
    join(import.meta.dirname, '../../../scripts/start.mjs'),
    `--data-dir=${workDirectory()}`,
    `--listen-client-urls=http://127.0.0.1:${port}`,
    `--advertise-client-urls=http://127.0.0.1:${port}`,
    `--listen-peer-urls=http://127.0.0.1:${port + 1}`,
  ];
  const command = `trap : INT; ${words.map(shellWord).join(' ')} ${redirection}`;
  const terminal = spawn('script', ['-qec', command, '/dev/null'], { env: { ...process.env, SHELL: '/bin/sh' } });
  onTestFinished(() => void terminal.kill());
  let output = '';
  terminal.stdout.on('data', (chunk) => (output += String(chunk)));
  await expect.poll(() => output, { timeout: WAIT_MS }).toMatch(expected);
  terminal.stdin.write('\x03');
  expect(await once(terminal, 'close')).toEqual([0, null]);
  expect(output).toContain('shutting down');
});
