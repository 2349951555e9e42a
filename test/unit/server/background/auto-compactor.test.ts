import { expect, test } from 'vitest';
import type { Command } from '#core/apply/command.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { AutoCompactor, type AutoCompactorDeps } from '#server/background/auto-compactor.ts';
import type { AutoCompaction } from '#server/background/compaction-schedule.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** A leader whose revision grows by one per second. `compactions` holds [time in seconds, revision]. */
function setUp(wanted: AutoCompaction) {
  const clock = new ManualClock();
  const state = {
    clock,
    isLeader: true,
    compactions: [] as [number, number][],
    error: undefined as Error | undefined,
    terms: new Set<number | undefined>(),
    rev: () => 1 + Math.floor(clock.nowMs / 1000),
    /** Advances in steps short enough that each response arrives before the next check. */
    pass: async (ms: number, stepMs: number): Promise<void> => {
      for (let at = 0; at < ms; at += stepMs) {
        clock.advance(stepMs);
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
  };
  const parts = {
    clock,
    logger: silentLogger,
    store: {
      get currentRev() {
        return state.rev();
      },
    },
    node: {
      term: 7,
      get isLeader() {
        return state.isLeader;
      },
    },
  };
  const core = {
    proposeInternal: (command: Command, term?: number) => {
      if (command.kind !== 'compaction') throw new Error(command.kind);
      state.terms.add(term);
      state.compactions.push([clock.nowMs / 1000, command.request.revision]);
      return state.error === undefined ? Promise.resolve(undefined) : Promise.reject(state.error);
    },
  };
  const compactor = new AutoCompactor({ ...parts, core } as unknown as AutoCompactorDeps, wanted);
  compactor.start();
  return { state, compactor };
}

test('periodic mode compacts once per retention period, to the revision of about one period ago', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 10 * MINUTE_MS });
  await state.pass(31 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([
    [600, 1],
    [1200, 541],
    [1800, 1141],
  ]);
  expect(state.terms).toEqual(new Set([7]));
});

test('periodic mode with a retention above one hour compacts hourly after the first period', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 5 * HOUR_MS });
  await state.pass(7 * HOUR_MS, 6 * MINUTE_MS);
  expect(state.compactions).toEqual([
    [5 * 3600, 1],
    [6 * 3600, 3241],
    [7 * 3600, 6841],
  ]);
});

test('periodic mode retries a failed compaction at the next sample', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 10 * MINUTE_MS });
  state.error = new Error('etcdserver: request timed out');
  await state.pass(11 * MINUTE_MS, MINUTE_MS);
  state.error = undefined;
  await state.pass(12 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([
    [600, 1],
    [660, 1],
    [720, 61],
    [1320, 661],
  ]);
});

test('an "already compacted" error counts as success and is not retried', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 10 * MINUTE_MS });
  state.error = etcdError('Compacted');
  await state.pass(21 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions.map(([at]) => at)).toEqual([600, 1200]);
});

test('periodic mode does not compact again if the revision has not changed', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 10 * MINUTE_MS });
  state.rev = () => 5;
  await state.pass(60 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([
    [600, 1],
    [1200, 5],
  ]);
});

test('only the leader compacts, and a new leader uses the revisions that it sampled as a follower', async () => {
  const { state } = setUp({ mode: 'periodic', retentionMs: 10 * MINUTE_MS });
  state.isLeader = false;
  await state.pass(15 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([]);
  state.isLeader = true;
  await state.pass(5 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([[960, 301]]);
});

test('revision mode compacts every five minutes and keeps the configured number of revisions', async () => {
  const { state, compactor } = setUp({ mode: 'revision', retentionRevisions: 500 });
  await state.pass(16 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([
    [600, 101],
    [900, 401],
  ]);
  compactor.stop();
  await state.pass(16 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toHaveLength(2);
});

test('revision mode retries a failed compaction after five minutes', async () => {
  const { state } = setUp({ mode: 'revision', retentionRevisions: 100 });
  state.rev = () => 150;
  state.error = new Error('no leader');
  await state.pass(10 * MINUTE_MS, MINUTE_MS);
  state.error = undefined;
  await state.pass(20 * MINUTE_MS, MINUTE_MS);
  expect(state.compactions).toEqual([
    [300, 50],
    [600, 50],
    [900, 50],
  ]);
});
