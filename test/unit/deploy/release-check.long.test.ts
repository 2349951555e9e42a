import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Journal } from '../../../scripts/release-check/journal.ts';
import { exitStatus, resultOf, summary } from '../../../scripts/release-check/report.ts';
import { tempDir } from '../../support/temp-dir.ts';

const REPO = join(import.meta.dirname, '../../..');

function run(file: string, args: string[], env: Record<string, string>) {
  return spawnSync(file, args, { cwd: REPO, encoding: 'utf8', env: { PATH: process.env['PATH'], ...env } });
}

describe('the release check', () => {
  const MAIN = 'scripts/release-check/main.ts';

  test.for([
    ['a part whose tests pass', 0, { passed: 3, skipped: [] }, 0],
    ['a part that fails', 1, { passed: 3, skipped: [] }, 1],
    ['a part that is killed', null, undefined, 1],
    ['a part that skips all of its tests', 0, { passed: 0, skipped: ['a'] }, 3],
    ['a part that exits without running vitest', 0, undefined, 3],
  ] as const)('exits with 0 if passed, 1 if failed and 3 if no test ran: %s', ([, status, tally, expected]) => {
    expect(exitStatus([resultOf('part', status, tally)])).toBe(expected);
  });

  test('lists the tests that a passing part skipped', () => {
    const result = resultOf('s3', 0, { passed: 2, skipped: ['a.test.ts > b'] });
    expect(summary([result], [])).toBe('Skipped in s3:\n  a.test.ts > b\n\npassed  s3: 2 tests passed, 1 skipped');
  });

  test('names what a part lacks, and the parts that were not selected', () => {
    const empty = tempDir('quorate-release-check-');
    const { status, stdout } = run(process.execPath, [MAIN, 's3', 'migration'], { ETCD_BIN_DIR: empty });
    expect(status).toBe(3);
    expect(stdout).toContain(`skipped migration: ETCD_BIN_DIR=${empty} has no etcd, etcdctl, etcdutl`);
    expect(stdout).toContain('skipped s3: set VERSITYGW');
    expect(stdout).toContain('not selected: short, long');
  });

  test('does not pass a part on another series of etcd', () => {
    const bin = tempDir('quorate-release-check-');
    for (const name of ['etcd', 'etcdctl', 'etcdutl']) {
      writeFileSync(join(bin, name), '#!/bin/sh\necho etcd Version: 3.7.5\n', { mode: 0o755 });
    }
    const { status, stdout } = run(process.execPath, [MAIN, 'etcd-3.8'], { ETCD_3_8_BIN_DIR: bin });
    expect(status).toBe(3);
    expect(stdout).toContain(`skipped etcd-3.8: ETCD_3_8_BIN_DIR=${bin} has etcd 3.7.5, not 3.8`);
  });

  test('resumes with the results of the parts that finished on the same sources', () => {
    const repo = tempDir('quorate-release-check-');
    run('git', ['init', repo], {});
    writeFileSync(join(repo, '.gitignore'), '.cache');
    const edit = (text: string): void => writeFileSync(join(repo, 'source'), text);
    const record = (name: string, status: number, passed: number, meanwhile = (): void => {}): unknown =>
      new Journal(repo).record(name, () => {
        meanwhile();
        return resultOf(name, status, { passed, skipped: [] });
      });
    const recalled = (): string[] =>
      ['good', 'bad', 'skipped', 'interrupted', 'edited'].flatMap(
        (name) => new Journal(repo).recall(name)?.outcome ?? [],
      );
    edit('first');
    record('good', 0, 1);
    record('bad', 1, 1);
    record('skipped', 0, 0);
    record('interrupted', 0, 1);
    expect(() => record('interrupted', 0, 1, () => expect.fail('interrupted'))).toThrow();
    record('edited', 0, 1, () => edit('second'));
    expect(recalled()).toEqual([]);
    edit('first');
    expect(recalled()).toEqual(['passed', 'failed']);
  });

  test('refuses an unknown part before it runs any', () => {
    const { status, stdout, stderr } = run(process.execPath, [MAIN, 's3', 'knid'], {});
    expect({ status, stdout }).toEqual({ status: 2, stdout: '' });
    expect(stderr).toContain('unknown part "knid"');
  });
});

describe.for([
  ['true', 'fails'],
  ['', 'succeeds'],
] as const)('with CI=%j', ([CI, outcome]) => {
  test.for([
    ['Docker', ['scripts/docker/with-engine.sh', 'true'], 'no Docker engine'],
    ['Kind', ['scripts/kind-test/run.sh', 'one-member'], 'skipped:'],
  ] as const)(`the %s step ${outcome} on a machine that cannot run an engine`, ([, args, reason]) => {
    const bin = tempDir('quorate-release-check-');
    writeFileSync(join(bin, 'docker'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    writeFileSync(join(bin, 'id'), '#!/bin/sh\necho 1000\n', { mode: 0o755 });
    const { status, stderr } = run('bash', [...args], { CI, PATH: `${bin}:${process.env['PATH']}` });
    expect(stderr).toContain(reason);
    expect(status === 0 ? 'succeeds' : 'fails').toBe(outcome);
  });
});

test('with CI=true, a vitest run that skips every test fails, and its tally lists the tests', () => {
  const file = join(tempDir('quorate-release-check-'), 'tally.json');
  const args = ['node_modules/vitest/vitest.mjs', 'run', 'test/unit/layers.test.ts', '-t', 'matches no title'];
  const { status, stderr } = run(process.execPath, args, { CI: 'true', TEST_TALLY_FILE: file });
  expect(stderr).toContain('no test passed');
  expect(status).toBe(1);
  const tally = JSON.parse(readFileSync(file, 'utf8'));
  expect(tally.passed).toBe(0);
  expect(tally.skipped[0]).toContain('test/unit/layers.test.ts > ');
});
