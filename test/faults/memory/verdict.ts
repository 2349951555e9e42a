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
/** A control must do better this many times in a row. It may share a weakness of the build, and escape it by chance. */
const CONTROL_TRIALS = 3;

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
  /** `excused`: a call was unserved or slow, and no control did better. `tolerated`: the expectation allows it. */
  readonly result: 'served' | 'excused' | 'tolerated' | 'failed';
  readonly reasons: readonly string[];
}

export async function judge(outcome: Outcome, expected: Expectation, controls: readonly Control[]): Promise<Verdict> {
  const { failures, violations, unserved, probes } = outcome;
  const unsafe = [...failures, ...(expected === 'survival' ? [] : violations)];
  if (unsafe.length > 0) return { result: 'failed', reasons: unsafe };
  const complaintsBeside = (control: ProbeTimes): string[] => [
    ...unserved,
    ...[...probes]
      .filter(([name, ms]) => ms > SLOW_MS && ms > SLOW_FACTOR * (control.get(name) ?? 0))
      .map(([name, ms]) => `the probe "${name}" took ${Math.round(ms)} ms`),
  ];
  const reasons = complaintsBeside(new Map());
  if (reasons.length === 0) return { result: 'served', reasons };
  if (expected === 'service' && unserved.length > 0) return { result: 'failed', reasons };
  if (expected !== 'parity') return { result: 'tolerated', reasons };

  const excuseIn = (control: Outcome): string | undefined => {
    const [failure] = [...control.failures, ...control.unserved];
    if (failure !== undefined) return `fails too: ${failure}`;
    if (complaintsBeside(control.probes).length > 0) return undefined;
    return `takes at least a fifth as long: ${timesText(control.probes)}`;
  };
  for (const { name, run } of controls) {
    for (let trial = 1; ; trial++) {
      const control = await run((times) => complaintsBeside(times).length === 0);
      const excuse = excuseIn(control);
      if (excuse !== undefined) {
        reasons.push(`${name}, in trial ${trial}, ${excuse}`);
        break;
      }
      if (trial < CONTROL_TRIALS) continue;
      const complaints = complaintsBeside(control.probes);
      return { result: 'failed', reasons: [...complaints, `but ${name} serves this load: ${control.figures}`] };
    }
  }
  return { result: 'excused', reasons };
}

export function timesText(probes: ProbeTimes): string {
  return Array.from(probes, ([name, ms]) => `${name} ${Math.round(ms)} ms`)
    .toSorted()
    .join(', ');
}
