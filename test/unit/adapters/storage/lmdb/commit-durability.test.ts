/** The system calls of a commit, and commits on a full disk. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ability, lacks } from '../../../../support/needs.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

const CHILD = join(import.meta.dirname, 'commit-child.ts');

let dir: string;
beforeEach(() => {
  dir = tempDir('quorate-disk-');
});

const STRACE = ability('strace, and permission to trace', 'strace', '-o', '/dev/null', 'true');

test('a commit is reported only after its pages and then its meta page are synced', (context) => {
  context.skip(lacks(STRACE));
  const trace = join(dir, 'trace');
  const calls = 'trace=write,writev,pwrite64,pwritev,fdatasync,openat';
  const run = spawnSync(
    'strace',
    ['-f', '-e', calls, '-o', trace, process.execPath, CHILD, join(dir, 'data.mdb'), '3'],
    { encoding: 'utf8' },
  );
  expect(run.status).toBe(0);
  const lines = readFileSync(trace, 'latin1').split('\n');
  const metaFd = /O_DSYNC.* = (\d+)/.exec(
    lines.find((line) => line.includes('data.mdb') && line.includes('O_DSYNC'))!,
  )?.[1];
  expect(metaFd).toBeDefined();
  for (let n = 0; n < 3; n++) {
    const from = lines.findIndex((line) => line.includes(`write(1, "commit ${n}`));
    const to = lines.findIndex((line) => line.includes(`write(1, "done ${n}`));
    expect(from).toBeGreaterThan(-1);
    const during = lines.slice(from + 1, to);
    const pages = during.findLastIndex((line) => /(writev|pwritev|pwrite64)\((?!\d+, .*, 128, )/.test(line));
    const sync = during.findIndex((line) => /fdatasync\(\d+\) += 0/.test(line) || /fdatasync resumed.*= 0/.test(line));
    const meta = during.findIndex((line) => line.includes(`pwrite64(${metaFd}, `) && line.includes('128'));
    expect(pages).toBeGreaterThan(-1);
    expect(sync).toBeGreaterThan(pages);
    expect(meta).toBeGreaterThan(sync);
  }
});

test('a commit on a full disk fails, leaves no extra space used, loses no earlier data, and can be retried', () => {
  // The shell's limit on the size of a file, in blocks of 512 or 1024 bytes, stands in for the disk.
  const run = spawnSync(
    'sh',
    ['-c', `ulimit -f 4000; exec "$0" "$1" "$2" 100`, process.execPath, CHILD, join(dir, 'data.mdb')],
    {
      encoding: 'utf8',
    },
  );
  expect(run.status).toBe(0);
  const lines = run.stdout.trim().split('\n');
  const done = lines.filter((line) => line.startsWith('done')).length;
  expect(done).toBeGreaterThan(2);
  expect(done).toBeLessThan(100);
  expect(lines.slice(-5)).toEqual([
    expect.stringMatching(/^no room: commit to .*data\.mdb failed: /),
    // The space that it had taken is free again, for example for the WAL.
    'longer by 0',
    '200: no room',
    '1: done',
    `rows ${done * 200 + 1}`,
  ]);
});

test('a file that cannot grow accepts commits into its free pages, unless they are pinned or fragmented', () => {
  const child = join(import.meta.dirname, 'free-pages-child.ts');
  const args = ['-c', 'ulimit -f 8000; exec "$0" "$1" "$2"', process.execPath, child, join(dir, 'data.mdb')];
  const { stdout, stderr } = spawnSync('sh', args, { encoding: 'utf8' });
  expect(stderr).toBe('');
  // Only the reserve's write fails with this text; LMDB's would not.
  const refused = expect.stringContaining('EFBIG: file too large, write') as unknown;
  expect(JSON.parse(stdout)).toEqual({ pinned: refused, scattered: refused, free: 'done' });
});
