import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ETCD_COMPAT_VERSION, QUORATE_VERSION, versionText } from '#adapters/config/version.ts';

test("the program and the chart have the package's version", () => {
  const script = join(import.meta.dirname, '../../../../scripts/gen-version.ts');
  expect(spawnSync(process.execPath, [script, '--check'], { encoding: 'utf8' })).toMatchObject({
    status: 0,
    stderr: '',
  });
});

test("the first line of --version has etcd's format, which tools parse", () => {
  const [first, ...rest] = versionText().split('\n');
  expect(first).toMatch(/^etcd Version: \d+\.\d+\.\d+$/);
  expect(first).toBe(`etcd Version: ${ETCD_COMPAT_VERSION}`);
  expect(rest).toEqual([
    `quorate Version: ${QUORATE_VERSION}`,
    `Node Version: ${process.version}`,
    `Node OS/Arch: ${process.platform}/${process.arch}`,
  ]);
});
