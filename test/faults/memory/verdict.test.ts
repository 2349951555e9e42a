import { expect, test, vi } from 'vitest';
import { type Control, type Expectation, judge, type Outcome, type ProbeTimes } from './verdict.ts';

const REFUSED = { unserved: ['1 × lists: too many requests'] };
const KILLED = { failures: ['m1 has died of a signal'] };

const timesOf = (times: Record<string, number>): ProbeTimes => new Map(Object.entries(times));

function outcome(times: Record<string, number>, rest: Partial<Outcome> = {}): Outcome {
  return { failures: [], violations: [], unserved: [], figures: 'figures', probes: timesOf(times), ...rest };
}

function controls(...outcomes: Outcome[]): Control[] {
  return outcomes.map((each, at) => ({ name: `control ${at}`, run: vi.fn<Control['run']>().mockResolvedValue(each) }));
}

/** For a build whose every trial has the same outcome. */
function judgeSteady(build: Outcome, expected: Expectation, all: Control[]) {
  return judge(build, expected, all, async () => build);
}

test.for([
  [2000, 1, 'served'],
  [2001, 400, 'failed'],
  [5000, 1000, 'excused'],
  [5001, 1000, 'failed'],
] as const)("a probe of %d ms beside a control's %d ms is %s", async ([ms, controlMs, result]) => {
  expect(await judgeSteady(outcome({ list: ms }), 'parity', controls(outcome({ list: controlMs })))).toMatchObject({
    result,
  });
});

test('one fast control fails a probe, whatever the other probes and controls take', async () => {
  const all = controls(outcome({ list: 9000, put: 9000 }), outcome({ list: 9000, put: 10 }), outcome({}));
  expect(await judgeSteady(outcome({ list: 9000, put: 3000 }), 'parity', all)).toEqual({
    result: 'failed',
    reasons: [
      'the probe "put" took 3000 ms',
      'but control 1 serves this load: figures',
      'the build, in trial 2: list 9000 ms, put 3000 ms',
      'the build, in trial 3: list 9000 ms, put 3000 ms',
    ],
  });
  expect(all[2]?.run).not.toHaveBeenCalled();
});

test('a control that dies or sheds the load fails nothing', async () => {
  const all = controls(outcome({ list: 1 }, KILLED), outcome({ list: 1 }, REFUSED));
  expect(await judgeSteady(outcome({ list: 9000 }, REFUSED), 'parity', all)).toMatchObject({ result: 'excused' });
});

test.for([
  [2, 'excused'],
  [3, 'failed'],
] as const)('beside a control that is fast in its first %d trials only, a slow probe is %s', async ([fast, result]) => {
  let trials = 0;
  const run = async (): Promise<Outcome> => outcome({ put: trials++ < fast ? 900 : 8000 });
  expect(await judgeSteady(outcome({ put: 17_000 }), 'parity', [{ name: '0.7.0', run }])).toMatchObject({ result });
});

const [SLOW, FAST] = [outcome({ put: 8000 }), outcome({ put: 900 })];

test.for([
  ['slow once', 'excused', [SLOW, FAST]],
  ['slow twice', 'excused', [SLOW, SLOW, FAST]],
  ['slow three times', 'failed', [SLOW, SLOW, SLOW, FAST]],
  ['slow, then killed', 'failed', [SLOW, outcome({}, KILLED), FAST]],
  ['slow, then wrong', 'failed', [SLOW, outcome({}, { violations: ['lists: internal error'] }), FAST]],
  ['slow, then refusing', 'failed', [SLOW, outcome({}, REFUSED), FAST]],
  ['refusing once', 'failed', [outcome({}, REFUSED), FAST]],
] as const)('a repeated build that is %s is %s', async ([, result, [first, ...later]]) => {
  const repeat = async (): Promise<Outcome> => later.shift() ?? FAST;
  expect(await judge(first, 'parity', controls(FAST), repeat)).toMatchObject({ result });
});

test('a refusal fails beside a control that serves the load, however slowly', async () => {
  const all = controls(outcome({}, KILLED), outcome({ list: 50_000 }));
  expect(await judgeSteady(outcome({ list: 1 }, REFUSED), 'parity', all)).toMatchObject({ result: 'failed' });
});

test.for([
  [{}, { list: 1000, put: 1000 }, true],
  [{}, { list: 1000, put: 999 }, false],
  [{}, { list: 1000 }, false],
  [REFUSED, { list: 1000, put: 1000 }, false],
] as const)('after %j, a control with the times %j may end early: %s', async ([rest, times, mayEnd]) => {
  const run = vi.fn<Control['run']>().mockResolvedValue(outcome(times));
  await judgeSteady(outcome({ get: 1999, list: 5000, put: 5000 }, rest), 'parity', [{ name: 'etcd', run }]);
  expect(run.mock.calls[0]?.[0](timesOf(times))).toBe(mayEnd);
});

test.for([
  ['parity', 'fast probes', 'served', outcome({ list: 2000 })],
  ['parity', 'a violation', 'failed', outcome({}, { violations: ['lists: internal error'] })],
  ['service', 'a refusal', 'failed', outcome({}, REFUSED)],
  ['service', 'a slow probe', 'tolerated', outcome({ list: 9000 })],
  ['survival', 'a violation', 'tolerated', outcome({}, { ...REFUSED, violations: ['lists: internal error'] })],
  ['survival', 'a dead member', 'failed', outcome({}, KILLED)],
] as const)('under %s, a round with %s is %s without a control', async ([expected, , result, trial]) => {
  const all = controls(outcome({}, KILLED));
  expect(await judgeSteady(trial, expected, all)).toMatchObject({ result });
  expect(all[0]?.run).not.toHaveBeenCalled();
});
