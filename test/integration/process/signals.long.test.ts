import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { lastRestorePoint } from '#adapters/backup/catalog.ts';
import { objectText, type ObjectName } from '#adapters/backup/names.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { freePort } from '../../support/free-port.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import type { Command } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

/** A member exits within 1.4 s even if something hangs. The rest allows for a busy machine. */
const END_MS_MAX = 15_000;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
/** By this time the server has made the call that hangs. */
const HANGING_MS = 500;
const never = new AbortController().signal;

const dir = tempDir('signals-', afterAll);

interface Run {
  readonly child: ChildProcess;
  log: string;
}

/** Starts a member. With `others`, it is one of three whose peers are absent, so its start never completes. */
async function start(
  name: string,
  others: boolean,
  flags: readonly string[] = [],
  command: Pick<Command, 'file' | 'args'> = quorateCommand(),
): Promise<Run> {
  const [client, peer] = [await freePort(), await freePort()];
  const peerUrl = `http://127.0.0.1:${peer}`;
  const absent = others ? `,o1=http://127.0.0.1:${await freePort()},o2=http://127.0.0.1:${await freePort()}` : '';
  const { file, args } = command;
  const child = spawn(
    file,
    [
      ...args,
      `--name=${name}`,
      `--data-dir=${join(dir, name)}`,
      `--listen-client-urls=http://127.0.0.1:${client}`,
      `--advertise-client-urls=http://127.0.0.1:${client}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${name}=${peerUrl}${absent}`,
      ...flags,
    ],
    { stdio: ['ignore', 'ignore', 'pipe'] },
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  const run: Run = { child, log: '' };
  child.stderr?.on('data', (chunk: Buffer) => (run.log += chunk.toString()));
  return run;
}

async function ends(run: Run, signal: NodeJS.Signals): Promise<{ code: number | null; tookMs: number }> {
  const exited = once(run.child, 'exit');
  const before = performance.now();
  run.child.kill(signal);
  const [code] = (await exited) as [number | null];
  return { code, tookMs: performance.now() - before };
}

/** Creates a FIFO without a writer. Opening it blocks forever, like a file on a network mount whose server is gone. */
function makeHangingObject(backup: string, name: ObjectName): void {
  const path = join(backup, objectText(name));
  mkdirSync(dirname(path), { recursive: true });
  execFileSync('mkfifo', [path]);
}

describe('a signal makes a member exit promptly with code 0', () => {
  test.each(SIGNALS)('%s, just as the member becomes ready', async (signal) => {
    const run = await start(`serving-${signal}`, false);
    await expect.poll(() => run.log, { timeout: 30_000, interval: 1 }).toContain('ready to serve client requests');
    const { code, tookMs } = await ends(run, signal);
    expect({ code, log: run.log }).toMatchObject({ code: 0, log: expect.stringContaining('received signal') });
    expect(tookMs).toBeLessThan(END_MS_MAX);
  });

  test.each(SIGNALS)('%s, while the member waits for its peers at startup', async (signal) => {
    const run = await start(`waiting-${signal}`, true);
    await expect.poll(() => run.log, { timeout: 20_000, interval: 5 }).toContain('became pre-candidate');
    const { code, tookMs } = await ends(run, signal);
    expect({ code, log: run.log }).toMatchObject({ code: 0, log: expect.stringContaining('received signal') });
    expect(tookMs).toBeLessThan(END_MS_MAX);
  });

  test('while it waits at startup for a backup destination that hangs', async () => {
    const backup = join(dir, 'silent-backup');
    const generation = { number: 1, tag: '0badcafe', key: 'plain' };
    const end = { index: 9, term: 1, revision: 9, timeMs: 1, mark: undefined };
    makeHangingObject(backup, { kind: 'snapshot', generation, end });
    const run = await start('restoring', false, [`--restore-from=${pathToFileURL(backup).href}`]);
    await expect.poll(() => run.log, { timeout: 30_000, interval: 5 }).toContain('restoring them from the backup');
    await sleep(HANGING_MS);
    const { code, tookMs } = await ends(run, 'SIGTERM');
    expect(code).toBe(0);
    expect(tookMs).toBeLessThan(END_MS_MAX);
  });

  test('after its backup destination has stopped responding', async () => {
    const backup = join(dir, 'backup');
    const url = pathToFileURL(backup).href;
    const flags = [`--backup-to=${url}`, '--backup-interval=100ms'];
    const first = await start('backed-up', false, flags);
    await expect.poll(() => first.log, { timeout: 30_000, interval: 5 }).toContain('wrote a snapshot into the backup');
    await ends(first, 'SIGTERM');
    const [found] = await listBackup({ store: await openObjectStore(url), signal: never });
    const last = found && lastRestorePoint(found);
    if (found === undefined || last === undefined) throw new Error(`there is nothing in ${backup}`);
    // An election and new client URLs add the two entries that the planted objects name.
    const idle = await start('backed-up', false);
    await expect.poll(() => idle.log, { timeout: 30_000, interval: 5 }).toContain('ready to serve client requests');
    await ends(idle, 'SIGTERM');
    // Two log objects of a past hour, which the writer will merge.
    for (const index of [last.index + 1, last.index + 2]) {
      const end = { ...last, index, term: last.term + 1, timeMs: last.timeMs - 7_200_000 };
      makeHangingObject(backup, { kind: 'log', generation: found.name, first: index, end });
    }
    const run = await start('backed-up', false, flags);
    await expect.poll(() => run.log, { timeout: 30_000, interval: 5 }).toContain('going on with the backup');
    await sleep(HANGING_MS);
    const { code, tookMs } = await ends(run, 'SIGTERM');
    expect(code).toBe(0);
    expect(tookMs).toBeLessThan(END_MS_MAX);
  });
});

test.each([
  ['nohup', 'SIGTERM'],
  ['env', 'SIGHUP'],
])('started by %s and sent SIGHUP, the command stops only for %s', async (file, signal) => {
  const repo = join(import.meta.dirname, '../../..');
  const path = `PATH=${dirname(process.execPath)}:${process.env['PATH']}`;
  const run = await start(file, false, [], { file, args: ['env', path, join(repo, 'dist', 'quorate.bin')] });
  await expect.poll(() => run.log, { timeout: 30_000, interval: 5 }).toContain('ready to serve client requests');
  run.child.kill('SIGHUP');
  if (signal === 'SIGHUP') await once(run.child, 'close');
  else await sleep(HANGING_MS).then(() => ends(run, 'SIGTERM'));
  await expect.poll(() => run.log.match(/(?<="signal":")\w+/g)).toEqual([signal]);
});
