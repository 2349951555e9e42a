/**
 * Judges a round.
 *
 * The first verdict is safety: the members stay within their limit, and clients get only documented errors. A member
 * could pass that by refusing or delaying everything. So a round with an unserved call or a slow probe runs again on the
 * controls. A control counts only if it serves every call: one that sheds the load has fast probes for that reason.
 */

/** A probe fails if it takes longer than this, and longer than SLOW_FACTOR times a control's. */
const SLOW_MS = 2000;
const SLOW_FACTOR = 5;
/** A difference must appear this many times in a row. A control may escape a delay by chance, and the build may meet one. */
const TRIALS = 3;

/**
 * - `survival`: only the checks of the members, which hold on any machine.
 * - `parity`: all verdicts.
 * - `service`: every call succeeds. It needs no controls, and suits a load that is known to fit.
 */
export const EXPECTATIONS = ['survival', 'parity', 'service'] as const;
export type Expectation = (typeof EXPECTATIONS)[number];

/** The longest call of each probe, in ms. */
export type ProbeTimes = ReadonlyMap<string, number>;

export interface Outcome {
  /** What has happened to members, and the loads that could not do their work. */
  readonly failures: readonly string[];
  /** What must not happen to a client under any load. */
  readonly violations: readonly string[];
  /** Refusals, timeouts and disconnections. */
  readonly unserved: readonly string[];
  readonly probes: ProbeTimes;
  readonly figures: string;
}

export interface Control {
  readonly name: string;
  /** May end as soon as its probes are slow enough to excuse the round. */
  readonly run: (isExcuse: (probes: ProbeTimes) => boolean) => Promise<Outcome>;
}

export interface Verdict {
  /** `excused`: a call was unserved or slow, but no control always did better. `tolerated`: the expectation allows it. */
  readonly result: 'served' | 'excused' | 'tolerated' | 'failed';
  readonly reasons: readonly string[];
}

/** `repeat` runs the build again. A slow probe fails only if the build is slow in every trial. */
export async function judge(
  outcome: Outcome,
  expected: Expectation,
  controls: readonly Control[],
  repeat: () => Promise<Outcome>,
): Promise<Verdict> {
  const { failures, violations, unserved } = outcome;
  const unsafe = [...failures, ...(expected === 'survival' ? [] : violations)];
  if (unsafe.length > 0) return { result: 'failed', reasons: unsafe };
  const reasons = complaintsOf(outcome, new Map());
  if (reasons.length === 0) return { result: 'served', reasons };
  if (expected === 'service' && unserved.length > 0) return { result: 'failed', reasons };
  if (expected !== 'parity') return { result: 'tolerated', reasons };

  for (const control of controls) {
    const trials = await tryControl(control, outcome);
    if ('excuse' in trials) {
      reasons.push(trials.excuse);
      continue;
    }
    const { probes, figures } = trials.better;
    const complaints = [...complaintsOf(outcome, probes), `but ${control.name} serves this load: ${figures}`];
    if (unserved.length > 0) return { result: 'failed', reasons: complaints };
    const again = await judgeRepeats(repeat, probes);
    if (again.result === 'failed') return { result: 'failed', reasons: [...complaints, ...again.reasons] };
    reasons.push(`${control.name} is faster in ${TRIALS} trials`, ...again.reasons);
  }
  return { result: 'excused', reasons };
}

/** Returns the control's last outcome if it does better than the build in every trial. */
async function tryControl({ name, run }: Control, build: Outcome): Promise<{ excuse: string } | { better: Outcome }> {
  const isExcuse = (probes: ProbeTimes): boolean => complaintsOf(build, probes).length === 0;
  for (let trial = 1; ; trial++) {
    const control = await run(isExcuse);
    const [failure] = [...control.failures, ...control.unserved];
    const subject = `${name}, in trial ${trial},`;
    if (failure !== undefined) return { excuse: `${subject} fails too: ${failure}` };
    if (isExcuse(control.probes))
      return { excuse: `${subject} takes at least a fifth as long: ${timesText(control.probes)}` };
    if (trial === TRIALS) return { better: control };
  }
}

/** Excuses the build if a further trial keeps up with the control. Every trial must be safe, and serve every call. */
async function judgeRepeats(repeat: () => Promise<Outcome>, control: ProbeTimes): Promise<Verdict> {
  const reasons: string[] = [];
  for (let trial = 2; trial <= TRIALS; trial++) {
    const outcome = await repeat();
    const faults = [...outcome.failures, ...outcome.violations, ...outcome.unserved];
    reasons.push(`the build, in trial ${trial}: ${timesText(outcome.probes)}`, ...faults);
    if (faults.length > 0) break;
    if (complaintsOf(outcome, control).length === 0) return { result: 'excused', reasons };
  }
  return { result: 'failed', reasons };
}

function complaintsOf({ unserved, probes }: Outcome, control: ProbeTimes): string[] {
  return [
    ...unserved,
    ...[...probes]
      .filter(([name, ms]) => ms > SLOW_MS && ms > SLOW_FACTOR * (control.get(name) ?? 0))
      .map(([name, ms]) => `the probe "${name}" took ${Math.round(ms)} ms`),
  ];
}

export function timesText(probes: ProbeTimes): string {
  return Array.from(probes, ([name, ms]) => `${name} ${Math.round(ms)} ms`)
    .toSorted()
    .join(', ');
}
