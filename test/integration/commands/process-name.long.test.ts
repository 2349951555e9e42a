import { readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { healthOfProcess } from '#tools/cli/health.ts';
import { lacks, LINUX } from '../../support/needs.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

test.skipIf(lacks(LINUX)).each(['quorate.mjs', 'quorate.bin'])(
  '%s, linked as etcd, shows that name and its flags, and `health --of-process` finds it',
  async (program) => {
    const dir = tempDir('quorate name ');
    const link = join(dir, 'etcd');
    symlinkSync(join(import.meta.dirname, '../../../dist', program), link);
    const args = ['--initial-cluster-token', 'two words'];
    const server = await ServerProcess.start(
      { kind: 'quorate', file: link, args },
      { flags: ['--wal-dir', ''], env: { PATH: `${dirname(process.execPath)}:${process.env['PATH']}` } },
    );
    onTestFinished(() => server.stop());
    const words = readFileSync(`/proc/${server.pid}/cmdline`, 'utf8').split('\0');
    expect(words.slice(0, 3)).toEqual([link, ...args]);
    expect(words.findLast((word) => word !== '')).toBe('--wal-dir');
    expect(readFileSync(`/proc/${server.pid}/comm`, 'utf8')).toBe('etcd\n');
    await expect.poll(() => healthOfProcess(server.pid ?? 0)).toEqual({ isHealthy: true, text: 'ok' });
  },
);
