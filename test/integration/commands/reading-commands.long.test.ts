/** The commands that only read a data directory: their path arguments, read-only volumes and interruption. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, renameSync, watch } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { lockIdle } from '#member/offline/idle-directory.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ability, lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
withBundleForFile();

const dir = tempDir('reading-commands-', afterAll);
const dataDir = join(dir, 'data');
const snapshot = join(dir, 'snapshot.db');
/** Arguments of unshare: mounts the next argument read-only, and runs the rest. */
const READ_ONLY = ['-m', 'sh', '-c', 'mount --bind -o ro "$0" "$0" && exec "$@"'];
const MOUNTS = ability('permission to mount', 'unshare', ...READ_ONLY, dir, 'true');

beforeAll(async () => {
  const server = await startQuorate({ dataDir });
  const client = new RawClient(server.endpoint);
  for (let n = 0; n < 5; n++) await client.put({ key: `/registry/secrets/shop/${n}`, value: 'x'.repeat(1e6) });
  client.close();
  await quorateOutput('snapshot', 'save', snapshot, '--endpoints', server.endpoint);
  await server.kill();
});

test.each(['verify', 'usage', 'hashkv', 'inspect'])(
  '`%s` accepts the data directory as an argument, or through --data-dir and --wal-dir',
  async (command) => {
    const expected = await quorateOutput(command, dataDir);
    const [inside, outside] = [join(dataDir, 'member/wal'), join(dir, 'wal')];
    renameSync(inside, outside);
    onTestFinished(() => renameSync(outside, inside));
    expect(await quorateOutput(command, '--data-dir', join(dataDir, 'member'), '--wal-dir', outside)).toBe(expected);
    if (command === 'hashkv') expect(await quorateOutput(command, snapshot)).toBe(expected);
  },
);

test('`usage` on a snapshot file succeeds, and warns that --interval, --user and --wal-dir have no effect', async () => {
  const { exitCode, error } = await runQuorate('usage', snapshot, '--interval=1s', '--user=a', '--wal-dir=x');
  expect([exitCode, error.match(/--\S+(?= has no effect)/g)]).toEqual([0, ['--interval', '--user', '--wal-dir']]);
});

test("while a reader holds the data directory's lock, `verify` runs, but `to-etcd` and a server are refused", async () => {
  onTestFinished(lockIdle({ dataDir, walDir: '' }, '').release);
  await quorateOutput('verify', dataDir);
  expect((await runQuorate('to-etcd', dataDir)).error).toContain('is in use by another process');
  await expect(startQuorate({ dataDir })).rejects.toThrow('is in use by another process');
});

test.skipIf(lacks(MOUNTS)).each(['verify', 'usage', 'inspect', 'snapshot save a.db', 'snapshot save b.db --salvage'])(
  '%s works if the directory and TMPDIR are read-only',
  async (command) => {
    const { file, args } = quorateCommand();
    const words = [...READ_ONLY, dataDir, file, ...args, ...command.split(' '), '--data-dir', dataDir];
    const { stdout } = await promisify(execFile)('unshare', words, {
      cwd: dir,
      env: { ...process.env, TMPDIR: dataDir },
    });
    expect(stdout).toMatch(/intact|secrets|newest|saved/);
  },
);

test.each([
  ['SIGINT', ['usage', dataDir]],
  ['SIGTERM', ['hashkv', snapshot]],
  ['SIGHUP', ['snapshot', 'save', 'c.db', '--data-dir', dataDir]],
] as const)('a command that is interrupted by %s leaves no temporary copy behind', async (signal, command) => {
  const cwd = mkdtempSync(join(dir, 'tmp-'));
  const { file, args } = quorateCommand();
  const child = spawn(file, [...args, ...command], { cwd, env: { ...process.env, TMPDIR: cwd }, stdio: 'ignore' });
  const watcher = watch(cwd, () => child.kill(signal));
  onTestFinished(() => watcher.close());
  expect([await once(child, 'exit'), readdirSync(cwd)]).toEqual([[null, signal], []]);
});
