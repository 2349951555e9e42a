import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { type BenchCase, cost } from '../../../bench/case.ts';
import { runCases } from '../../../bench/runner.ts';
import type { ServerKind, ServerSpec } from '../../../bench/servers/server.ts';
import { SIZES } from '../../../bench/sizes.ts';
import { tempDir } from '../../support/temp-dir.ts';

let workDir: string;
beforeEach(() => {
  workDir = tempDir('bench-runner-');
});

const spec = (kind: ServerKind): ServerSpec => ({
  contender: kind,
  kind,
  version: '1',
  file: '/bin/sh',
  args: () => ['-c', 'echo no disk >&2; exit 3'],
  env: {},
});

function run(
  cases: readonly BenchCase[],
  rounds: number,
  sizes = SIZES.smoke,
  servers = [spec('quorate'), spec('etcd')],
) {
  const steps: string[] = [];
  const errors: (string | undefined)[] = [];
  const done = runCases({
    cases,
    servers,
    sizes,
    rounds,
    members: 1,
    workDir,
    onStep: (what) => steps.push(what),
    onStepDone: (error) => errors.push(error),
  });
  return { done, steps, errors };
}

test('rounds alternate between the servers, and each step gets an empty folder that is removed afterwards', async () => {
  const found: string[][] = [];
  const one: BenchCase = {
    name: 'one',
    title: 'One',
    run: async ({ dir, kind }) => {
      found.push(readdirSync(dir));
      writeFileSync(join(dir, 'left-behind'), kind);
      return [{ name: 'x', unit: 'ms', better: 'less', value: found.length }];
    },
  };
  const { done, steps, errors } = run([one], 2);
  const [result] = await done;
  expect(steps).toEqual(['one, round 1, quorate', 'one, round 1, etcd', 'one, round 2, quorate', 'one, round 2, etcd']);
  expect(errors).toEqual([undefined, undefined, undefined, undefined]);
  expect(result?.rounds.quorate?.flat().map(({ value }) => value)).toEqual([1, 3]);
  expect(result?.rounds.etcd?.flat().map(({ value }) => value)).toEqual([2, 4]);
  expect(found).toEqual([[], [], [], []]);
  expect(readdirSync(workDir)).toEqual([]);
});

test('a server that does not start fails its step with its output, and the other steps still run', async () => {
  const starts: BenchCase = {
    name: 'starts',
    title: '',
    run: async (context) => {
      await context.start();
      return [];
    },
  };
  const works: BenchCase = { name: 'works', title: '', run: async () => [] };
  const [first, second] = await run([starts, works], 1).done;
  expect(first?.failures.map(({ server }) => server)).toEqual(['quorate', 'etcd']);
  expect(first?.failures[0]?.error).toMatch(/quorate did not start: .*\nno disk/);
  expect(first?.rounds).toEqual({});
  expect(second?.failures).toEqual([]);
  expect(existsSync(join(workDir, 'starts-quorate'))).toBe(false);
});

test('a case that hangs fails with a timeout', async () => {
  const hangs: BenchCase = { name: 'hangs', title: '', run: () => new Promise(() => {}) };
  const [result] = await run([hangs], 1, { ...SIZES.smoke, stepTimeoutMs: 20 }).done;
  expect(result?.failures[0]?.error).toBe('not done after 20 ms');
});

test("a baseline build gets its own rounds beside quorate's, in which the case sees it as quorate", async () => {
  const version: BenchCase = {
    name: 'version',
    title: '',
    run: async (context) => [cost('x', Number(context.versionOf('quorate')), 'ms')],
  };
  const baseline: ServerSpec = { ...spec('quorate'), contender: 'baseline', version: '2' };
  const [result] = await run([version], 1, SIZES.smoke, [spec('quorate'), baseline]).done;
  expect(result?.rounds).toMatchObject({ quorate: [[{ value: 1 }]], baseline: [[{ value: 2 }]] });
});
