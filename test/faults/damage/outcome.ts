/** The outcome of a fault, whether it violates a guarantee, and the totals of a campaign. */

/**
 * - `damage`: bytes of one member change.
 * - `unreadable`: reads or opens fail for a while, on one member, a majority or all.
 * - `during-repair`: a second fault hits while one member repairs itself.
 */
export const SCENARIOS = ['damage', 'unreadable', 'during-repair'] as const;
export type Scenario = (typeof SCENARIOS)[number];

/** From best to worst. README.md defines them. */
export const ENDS = ['harmless', 'repaired', 'stopped', 'broken'] as const;
export type End = (typeof ENDS)[number];

export const RECOVERY_MS_MAX = 60_000;

export interface Fault {
  readonly description: string;
  /** No stored byte changed, and the fault has ended. */
  readonly isTransient: boolean;
  /** The damage reached into the last group of the WAL, where it cannot be distinguished from a torn write. */
  readonly isInLastGroup: boolean;
  /** No read met the fault, or no repair began that it could interrupt. */
  readonly isMiss: boolean;
}

export interface Outcome extends Fault {
  readonly scenario: Scenario;
  readonly members: number;
  readonly end: End;
  /** From the end of the injection until all members have recovered. */
  readonly tookMs: number;
  readonly wrong: readonly string[];
  readonly lost: readonly string[];
}

export const hasRecovered = ({ end }: Outcome): boolean => end === 'harmless' || end === 'repaired';

/** Only a single member with real damage may stop, or lose the last group of its WAL. */
export function isFailure({ end, members, wrong, lost, isTransient, isInLastGroup }: Outcome): boolean {
  if (end === 'broken' || (end === 'stopped' && (members > 1 || isTransient))) return true;
  return wrong.length + lost.length > 0 && !(members === 1 && isInLastGroup);
}

export function describeOutcome({ description, end, tookMs, wrong, lost }: Outcome): string {
  return [`${description}: ${end} after ${seconds(tookMs)}`, ...[...wrong, ...lost].slice(0, 3)].join('; ');
}

export function summarize(outcomes: readonly Outcome[]): string {
  const groupOf = ({ scenario, members }: Outcome): string => `${scenario}, cluster of ${members}`;
  const groups = [...new Set(outcomes.map(groupOf))].sort();
  // Damage that the member never noticed needed no repair, and would inflate the share.
  const oneOfThree = outcomes.filter((one) => one.scenario === 'damage' && one.members === 3 && one.end !== 'harmless');
  const transient = outcomes.filter(({ isTransient, isMiss }) => isTransient && !isMiss);
  return [
    ...groups.map((group) => `${group}: ${totals(outcomes.filter((one) => groupOf(one) === group))}`),
    `damage to one of three members, repaired ${shareInTime(oneOfThree)}`,
    `faults that changed no byte, all data served again ${shareInTime(transient)}`,
  ].join('\n');
}

function shareInTime(outcomes: readonly Outcome[]): string {
  const count = outcomes.filter((one) => hasRecovered(one) && one.tookMs <= RECOVERY_MS_MAX).length;
  const percent = outcomes.length === 0 ? '' : ` (${Math.floor((1000 * count) / outcomes.length) / 10}%)`;
  return `within ${RECOVERY_MS_MAX / 1000} s: ${count} of ${outcomes.length}${percent}`;
}

function totals(outcomes: readonly Outcome[]): string {
  const count = (holds: (outcome: Outcome) => boolean): number => outcomes.filter(holds).length;
  const ends = ENDS.map((end) => `${count((one) => one.end === end)} ${end}`);
  const times = outcomes.filter(({ end }) => end === 'repaired').map(({ tookMs }) => tookMs);
  const median = times.sort((a, b) => a - b)[times.length >> 1];
  const errors = (isInLastGroup: boolean): string =>
    `${count((one) => one.isInLastGroup === isInLastGroup && one.wrong.length > 0)} with a wrong response, ` +
    `${count((one) => one.isInLastGroup === isInLastGroup && one.lost.length > 0)} with a lost write`;
  const [inLastGroup, misses] = [count((one) => one.isInLastGroup), count((one) => one.isMiss)];
  return [
    `${outcomes.length} faults, ${ends.join(', ')}`,
    ...(median === undefined ? [] : [`repairs: median ${seconds(median)}, longest ${seconds(Math.max(...times))}`]),
    errors(false),
    ...(inLastGroup === 0 ? [] : [`in the last WAL group: ${inLastGroup}, ${errors(true)}`]),
    ...(misses === 0 ? [] : [`${misses} met no read or no repair`]),
  ].join('; ');
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
