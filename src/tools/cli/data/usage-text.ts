/** A usage report as text. Names come last in each table, as in `du` and `top`, so that a long one shifts no column. */
import type { Figures, KeyUsage, PrefixUsage, QuotaUsage, UsageReport } from '#core/ports/usage-report.ts';
import { humanSize } from '#core/base/human-size.ts';
import { safeText } from '#core/base/key-text.ts';

const COUNTING =
  'INCOMPLETE: the count has not finished. Sizes are lower bounds, and prefixes and keys may be missing.';
const USER_ROWS = 10;
const ALARM_EFFECTS: Readonly<Record<string, string>> = {
  NOSPACE: 'the store rejects writes. Delete keys and compact, or raise the quota or the size of the volume.',
  CORRUPT: "the store rejects writes, because the members' data differ.",
};

export function usageText(report: UsageReport): string {
  const { windowSeconds, quotas = [], largestKeys, busiestKeys } = report;
  const updates = (count: number): string =>
    windowSeconds === undefined ? number(count) : rate(count / windowSeconds);
  const sections = [
    problems(report),
    summary(report),
    prefixTable(report),
    table(['USED', 'LIMIT', 'QUOTAS'], quotas.map(quotaRow)),
    userTable(report),
    table(
      ['SIZE', 'LARGEST KEYS'],
      largestKeys.map((key) => [size(key.bytes), keyName(key)]),
    ),
    table(
      [windowSeconds === undefined ? 'UPDATES' : 'UPDATES/S', 'MOST UPDATED KEYS'],
      busiestKeys.map((key) => [updates(key.updates), keyName(key)]),
    ),
  ];
  return sections
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n');
}

function problems({ alarms, database, quotas = [], warnings = [] }: UsageReport): string[] {
  const isFull = database?.quotaBytes !== undefined && database.usedBytes >= database.quotaBytes;
  const fullPrefixes = new Set(quotas.filter(({ used, limit }) => used >= limit).map(({ prefix }) => prefix));
  return [
    ...alarms.map((alarm) => `ALARM ${alarm}: ${ALARM_EFFECTS[alarm] ?? 'see `etcdctl alarm list`.'}`),
    ...(isFull && !alarms.includes('NOSPACE') ? ['FULL: the database has reached its quota and rejects writes.'] : []),
    ...[...fullPrefixes].map((prefix) => `FULL: ${prefix} has reached its quota and rejects new keys.`),
    ...warnings.map((warning) => `Warning: ${warning}.`),
  ];
}

function summary(report: UsageReport): string[] {
  const { revision, complete, windowSeconds, database, tenants = [], fastestGrowing: fastest } = report;
  const facts = [`Revision ${revision}.`];
  if (database !== undefined) {
    const { usedBytes, quotaBytes } = database;
    const quota = quotaBytes === undefined ? '' : ` of ${size(quotaBytes)} (${percent(usedBytes, quotaBytes)})`;
    facts.push(`The database uses ${size(usedBytes)}${quota}.`);
  }
  if (windowSeconds !== undefined) facts.push(`Rates cover ${Math.round(windowSeconds)} s.`);
  const counts = tenants.map(
    ({ prefix, count, max }) => `Tenants under ${prefix}: ${number(count)} of ${number(max)}.`,
  );
  const lines = [facts.join(' '), ...counts, ...(complete ? [] : [COUNTING])];
  if (fastest === undefined) return lines;
  const manager = fastest.manager === undefined ? '' : `, last written by ${fastest.manager}`;
  return [...lines, `Fastest growing: ${fastest.prefix} at ${growth(fastest.growthBytesPerSecond)}/s${manager}`];
}

function userTable({ users = [] }: UsageReport): string[] {
  const rows = users
    .slice(0, USER_ROWS)
    .map(({ user, reads, sentBytes, readsPerSecond, sentBytesPerSecond, watches }) => [
      number(reads),
      size(sentBytes),
      rate(readsPerSecond),
      size(sentBytesPerSecond),
      number(watches),
      safeText(user),
    ]);
  const rest = users.length > USER_ROWS ? [`${number(users.length - USER_ROWS)} more users are in -w json.`] : [];
  return [...table(['READS', 'SENT', 'READS/S', 'SENT/S', 'WATCHES', 'USERS OF THIS MEMBER'], rows), ...rest];
}

function prefixTable({ total, prefixes, other, windowSeconds }: UsageReport): string[] {
  if (total === undefined && prefixes.length === 0) return ['No counted prefix starts with this one.'];
  const rates = windowSeconds === undefined ? [] : ['WRITES/S', 'BYTES/S', 'GROWTH/S'];
  const rows = [...(total === undefined ? [] : [figuresRow(total, '(total)')]), ...prefixRows(prefixes, other, '')];
  const head = ['KEYS', 'LIVE', 'HISTORY', ...rates, 'PREFIX'];
  const unknownRates = rates.map(() => '-');
  return table(
    head,
    rows.map((row) => (row.length < head.length ? row.toSpliced(-1, 0, ...unknownRates) : row)),
  );
}

/** `parent` is empty on the first level. */
function prefixRows(listed: readonly PrefixUsage[], other: Figures | undefined, parent: string): string[][] {
  const indent = parent === '' ? '' : '  ';
  const rows = listed.flatMap((usage) => {
    const { prefix, resource, complete, children } = usage;
    const name = prefix.startsWith(parent) ? prefix.slice(parent.length) : prefix;
    // The name of a resource is worth showing where the prefix does not end with it.
    const isRenamed = resource !== undefined && !prefix.endsWith(`/${resource}/`);
    const notes = `${isRenamed ? ` (${resource})` : ''}${complete ? '' : ' (counting)'}`;
    return [figuresRow(usage, indent + name + notes), ...prefixRows(children, usage.other, prefix)];
  });
  return other === undefined ? rows : [...rows, figuresRow(other, `${indent}(other)`)];
}

function figuresRow(figures: Figures, name: string): string[] {
  const {
    keys,
    liveBytes,
    historyBytes,
    writesPerSecond,
    writtenBytesPerSecond = 0,
    growthBytesPerSecond = 0,
  } = figures;
  const rates =
    writesPerSecond === undefined
      ? []
      : [rate(writesPerSecond), size(writtenBytesPerSecond), growth(growthBytesPerSecond)];
  return [number(keys), size(liveBytes), size(historyBytes), ...rates, name];
}

function quotaRow({ prefix, unit, used, limit, complete }: QuotaUsage): string[] {
  const amount = (value: number): string => (unit === 'bytes' ? size(value) : `${number(value)} keys`);
  const state = used >= limit ? 'FULL: rejects new keys' : complete ? percent(used, limit) : 'counting';
  return [amount(used), amount(limit), `${prefix} (${state})`];
}

function keyName({ key, manager }: KeyUsage): string {
  return manager === undefined ? key : `${key} (by ${manager})`;
}

/** Aligns all columns but the last to the right. A table without rows has no lines. */
function table(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  if (rows.length === 0) return [];
  const all = [head, ...rows];
  const widths = head.slice(0, -1).map((_, at) => Math.max(...all.map((row) => row[at]?.length ?? 0)));
  return all.map((row) => row.map((cell, at) => cell.padStart(widths[at] ?? 0)).join('  '));
}

function number(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}

function rate(value: number): string {
  return value > 0 && value < 10 ? value.toFixed(1) : number(value);
}

function size(bytes: number): string {
  return humanSize(Math.round(bytes));
}

function growth(bytes: number): string {
  return `${bytes > 0 ? '+' : bytes < 0 ? '-' : ''}${size(Math.abs(bytes))}`;
}

function percent(part: number, whole: number): string {
  return `${Math.floor((100 * part) / whole)}%`;
}
