/** An upgrade removes the installed files of a running member, and the restart comes later. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePort } from '../../support/free-port.ts';
import { addUser, call, putManyKeys, readManyKeys } from '../../support/late-features.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import type { Command } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

withBundleForFile();

/** A copy of the bundle. */
function install(): { readonly dir: string; readonly installed: string; readonly command: Command } {
  const dir = tempDir('removed-installation-');
  const installed = join(dir, 'opt');
  mkdirSync(installed);
  const { file, args } = quorateCommand();
  const bundle = args.at(-1) ?? '';
  for (const name of readdirSync(dirname(bundle))) {
    if (name.startsWith(basename(bundle, 'mjs'))) copyFileSync(join(dirname(bundle), name), join(installed, name));
  }
  symlinkSync(join(import.meta.dirname, '../../../node_modules'), join(installed, 'node_modules'));
  const command: Command = { kind: 'quorate', file, args: [...args.slice(0, -1), join(installed, basename(bundle))] };
  return { dir, installed, command };
}

test('passwords, large ranges, WebSockets and defragmentation work when first used after the installed files are removed', async () => {
  const { installed, command } = install();
  const server = await startQuorate({ flags: ['--reader-threads=1'] }, command);
  onTestFinished(() => server.stop());
  rmSync(installed, { recursive: true });

  const url = server.clientUrl;
  await addUser(url);
  await putManyKeys(url);
  await call(url, 'maintenance/defragment');
  await readManyKeys(url);
  const socket = new WebSocket(`ws://${server.endpoint}/v3/watch`);
  await once(socket, 'open');
  socket.send(JSON.stringify({ create_request: { key: btoa('k') } }));
  expect(String(await once(socket, 'message'))).toContain('"created":true');
  socket.terminate();
  expect(server.logTail()).not.toContain('no thread can read');
});

test('a member writes its first backup snapshot although its installed files were removed during startup', async () => {
  const { dir, installed, command } = install();
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const child = spawn(command.file, [
    ...command.args,
    `--data-dir=${join(dir, 'data')}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
    `--backup-to=${pathToFileURL(join(dir, 'backup')).href}`,
  ]);
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
  // Remove the files at the first log line, before the server has opened its data.
  child.stderr.once('data', () => rmSync(installed, { recursive: true }));
  await expect.poll(() => log, { timeout: 30_000 }).toContain('wrote a snapshot into the backup');
});
