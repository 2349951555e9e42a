/** The report of `quorate drill`. */
import { humanDuration } from '#core/base/human-duration.ts';
import { safeText } from '#core/base/key-text.ts';
import type { Finding } from '../../doctor/finding.ts';

/** Smaller differences between two clocks are normal. */
const CLOCK_TOLERANCE_SECONDS = 5;

export interface DrillReport extends Omit<Finding, 'members'> {
  /** Absent if the restore failed. */
  readonly restored?: {
    readonly generation: string;
    readonly revision: number;
    readonly keys: number;
    /** Of the state, by the clock of the member that wrote it. */
    readonly time: string;
    /** Negative if that clock is ahead of this machine's. */
    readonly ageSeconds: number;
    readonly restoreSeconds: number;
  };
}

export function drillText({ status, evidence, next, restored }: DrillReport): string {
  const lines = [`${status === 'ok' ? status : status.toUpperCase()}: ${evidence}`];
  if (next !== undefined) lines.push(`next: ${next}`);
  if (restored !== undefined) {
    const { generation, revision, keys, time, ageSeconds, restoreSeconds } = restored;
    const age =
      ageSeconds < -CLOCK_TOLERANCE_SECONDS
        ? 'unknown, because the time is in the future: check the clocks'
        : humanDuration(1000 * Math.max(0, ageSeconds));
    lines.unshift(
      `generation    ${generation}`,
      `revision      ${revision}, of ${time}`,
      `age           ${age}`,
      `keys          ${keys}`,
      `restore took  ${humanDuration(1000 * restoreSeconds)}`,
      '',
    );
  }
  return lines.map(safeText).join('\n');
}
