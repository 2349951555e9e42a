/** The report of `quorate doctor` for a terminal. */
import { safeText } from '#core/base/key-text.ts';
import { CHECK_NAMES, type CheckResult, type Report } from '../../doctor/checks.ts';
import { SEE_MEMBERS, STATUSES, type Status } from '../../doctor/finding.ts';

const LABELS: Readonly<Record<Status, string>> = {
  'not-applicable': 'n/a',
  ok: 'ok',
  note: 'note',
  unknown: 'UNKNOWN',
  warning: 'WARNING',
  failure: 'FAILURE',
};
const LABEL_WIDTH = 9;
const NAME_WIDTH = Math.max(...CHECK_NAMES.map(({ length }) => length)) + 2;

export function reportText({ checks, skipped }: Report): string {
  const counts = STATUSES.toReversed().flatMap((status) => {
    const { length } = checks.filter((check) => check.status === status);
    return length === 0 ? [] : `${LABELS[status].toLowerCase()}: ${length}`;
  });
  if (skipped.length > 0) counts.push(`skipped: ${skipped.join(' ')}`);
  const blocked = skipped.includes('members') ? [] : checks.filter(isBlocked);
  const lines = checks.filter((check) => !blocked.includes(check)).flatMap(linesOf);
  const names = blocked.map(({ name }) => name).join(', ');
  if (blocked.length > 0) lines.push(`${LABELS.unknown.padEnd(LABEL_WIDTH)}not checked, see "members": ${names}`);
  return [...lines, '', counts.join(', ')].join('\n');
}

/** Whether the check could not be made because of what the check "members" reports. */
function isBlocked({ findings }: CheckResult): boolean {
  return findings.every(({ status, next }) => status === 'unknown' && next === SEE_MEMBERS);
}

function linesOf({ name, findings }: CheckResult): string[] {
  return findings.flatMap(({ status, members, evidence, next }) => {
    const text = members.length === 0 ? evidence : `${members.join(', ')}: ${evidence}`;
    const line = LABELS[status].padEnd(LABEL_WIDTH) + name.padEnd(NAME_WIDTH) + safeText(text);
    if (next === undefined || next === SEE_MEMBERS) return line;
    return [line, `${' '.repeat(LABEL_WIDTH + NAME_WIDTH)}next: ${safeText(next)}`];
  });
}
