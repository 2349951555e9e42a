import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { parseMetrics, total } from '#core/base/metrics-text.ts';
import { reportedProblems, type Problem } from '#core/base/self-check.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { SelfChecks } from '#adapters/observability/self-checks.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const INTERVAL_MS = 30 * 60_000;

function start(run: () => Promise<Problem<'backup'>[]>) {
  const [clock, registry] = [new ManualClock(), new MetricRegistry()];
  const checks = new SelfChecks(registry, clock, silentLogger);
  const runs: number[] = [];
  checks.add({ name: 'backup', intervalMs: INTERVAL_MS, gapMs: 2000, run: () => (runs.push(clock.nowMs), run()) });
  const pass = async (seconds: number, eachSecond = (): void => {}): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      eachSecond();
      clock.advance(1000);
      await settle();
    }
  };
  const exported = (): { problems: string[]; age: number | undefined } => {
    const metrics = parseMetrics(registry.expose());
    const problems = reportedProblems(metrics, 'backup').map(({ name }) => name);
    return { problems, age: total(metrics, 'quorate_self_check_age_seconds') };
  };
  return { checks, clock, runs, pass, exported };
}

test('a check that passes runs once per interval, and not after the stop', async () => {
  const { checks, clock, runs, pass } = start(() => Promise.resolve([]));
  await pass(3700);
  expect(runs).toEqual([10_000, 10_000 + INTERVAL_MS, 10_000 + 2 * INTERVAL_MS]);
  checks.stop();
  checks.request();
  expect(clock.hasTimers).toBe(false);
});

test('a check that throws is reported as a problem, is retried with backoff, and clears on success', async () => {
  let isBroken = true;
  const { runs, pass, exported } = start(() => (isBroken ? Promise.reject(new Error('denied')) : Promise.resolve([])));
  await pass(100);
  expect([runs, exported().problems]).toEqual([[10_000, 20_000, 40_000, 80_000], ['error']]);
  isBroken = false;
  await pass(100);
  expect(exported().problems).toEqual([]);
});

test('requested runs of a check are at least 2 s apart', async () => {
  const { checks, runs, pass } = start(() => Promise.resolve([]));
  await pass(9, () => checks.request());
  expect(runs.length).toBeGreaterThan(2);
  expect(Math.min(...runs.slice(1).map((atMs, at) => atMs - runs[at]!))).toBeGreaterThanOrEqual(2000);
});

test('a hung check is not started again, and the age of its result counts from its start', async () => {
  const hung = Promise.withResolvers<Problem<'backup'>[]>();
  const { checks, runs, pass, exported } = start(() => hung.promise);
  await pass(100, () => checks.request());
  expect([runs, exported().age]).toEqual([[0], 100]);
  hung.resolve([]);
  await settle();
  expect(exported().age).toBe(100);
  await pass(1);
  expect([runs, exported().age]).toEqual([[0, 100_000], 1]);
});
