/** The usage page: what fills the store, by prefix and by key. Address: `prefix`, and the parameters of the tree. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { SORT_ORDERS, type KeyUsage, type QuotaUsage, type UsageReport } from '#core/ports/usage-report.ts';
import { href, visit } from './address.ts';
import { Chart } from './chart.tsx';
import { Field, firstPrefix, Heads, Readable, Toolbar, type PageProps } from './controls.tsx';
import { explain, isDenied } from './errors.ts';
import { bytes, clock, count, counted, percent, short } from './format.ts';
import type { History } from './history.ts';
import { poll, useCounter, useTask } from './requests.ts';
import { useSession } from './session.ts';
import { growthText, sizeOf, UsageTree } from './usage-tree.tsx';

const ROWS = { prefixes: '100', children: '20', keys: '10' };
/** The charts follow this many rows from the top of the table. */
const LINES_MAX = 5;
/** A deep prefix costs the member a scan, so the page pauses for this multiple of a request's duration. */
const PAUSE_FACTOR = 4;
const COUNTING = 'The count has not finished. Sizes are lower bounds, and prefixes and keys may be missing.';

interface Shown {
  readonly prefix: string;
  /** The latest report for `prefix`, and its Unix time. */
  readonly latest?: { readonly report: UsageReport; readonly seconds: number } | undefined;
  readonly error?: unknown;
}

export function UsagePage({ params, readable, isStale }: PageProps): VNode {
  const { usageHistory } = useSession();
  const prefix = params['prefix'] ?? firstPrefix(readable);
  const sort = SORT_ORDERS.find((order) => order === params['sort']) ?? 'size';
  const [shown, setShown] = useState<Shown>();
  const [refreshes, refresh] = useCounter();
  const { latest, error } = shown?.prefix === prefix ? shown : {};
  useTask(
    (api) => {
      let kept = latest;
      const read = async (): Promise<void> => {
        try {
          const report = await api.usage({ ...ROWS, prefix, sort });
          api.signal.throwIfAborted();
          record(usageHistory, report);
          kept = { report, seconds: Date.now() / 1000 };
          setShown({ prefix, latest: kept });
        } catch (failure) {
          api.signal.throwIfAborted();
          setShown({ prefix, latest: isDenied(failure) ? undefined : kept, error: failure });
        }
      };
      return poll(api, read, PAUSE_FACTOR);
    },
    [prefix, sort, refreshes],
  );
  const age = latest === undefined ? '' : ` These figures are from ${clock(latest.seconds)}.`;
  return (
    <main class={isStale || error !== undefined ? 'usage stale' : 'usage'} tabIndex={-1}>
      <Toolbar
        onSubmit={(fields) => {
          visit(href('usage', { prefix: fields['prefix'] ?? '', sort: params['sort'] }));
          refresh();
        }}
      >
        <Field label="Prefix" name="prefix" value={prefix} placeholder="all keys" />
        <button class="primary">Show</button>
        <Readable readable={readable} link={({ key, isPrefix }) => isPrefix && href('usage', { prefix: key })} />
      </Toolbar>
      <p class="card message" role="alert">
        {error !== undefined && explain(error) + age}
      </p>
      {latest !== undefined && (
        <>
          <div class="card summary" role="status">
            {summaryOf(latest.report).join('\n')}
          </div>
          <Charts report={latest.report} history={usageHistory} />
          <UsageTree report={latest.report} sort={sort} params={params} />
          <Lists {...latest.report} />
        </>
      )}
    </main>
  );
}

function record(history: History, { prefixes }: UsageReport): void {
  const row: Record<string, number | undefined> = {};
  for (const usage of prefixes) {
    // A size that rises because it is being counted would look like growth.
    if (usage.complete) row[`size ${usage.prefix}`] = sizeOf(usage);
    row[`written ${usage.prefix}`] = usage.writtenBytesPerSecond;
  }
  history.add(Date.now() / 1000, row);
}

function Charts({ report, history }: { readonly report: UsageReport; readonly history: History }): VNode | null {
  const prefixes = report.prefixes.slice(0, LINES_MAX).map(({ prefix }) => prefix);
  // In key order, so that a line keeps its colour when two rows change places.
  prefixes.sort();
  const chart = (figure: string, title: string, unit: string): VNode => (
    <Chart
      title={title}
      lines={prefixes.map((prefix, at) => ({ figure: `${figure} ${prefix}`, label: prefix, colour: at + 1 }))}
      format={(value) => (value === undefined ? bytes(value) : bytes(value) + unit)}
      topMin={1000}
      history={history}
    />
  );
  if (prefixes.length === 0) return null;
  return (
    <div class="split">
      {chart('size', 'Size', '')}
      {chart('written', 'Written', '/s')}
    </div>
  );
}

function Lists({ quotas = [], largestKeys, busiestKeys, windowSeconds = 1 }: UsageReport): VNode {
  const largest = largestKeys.map((key) => keyCells(key, bytes(key.bytes)));
  const busiest = busiestKeys.map((key) => keyCells(key, `${short(key.updates / windowSeconds)}/s`));
  return (
    <>
      <ListCard title="Quotas" heads={['Prefix', 'Used', 'Limit', 'State']} rows={quotas.map(quotaCells)} />
      <div class="split">
        <ListCard title="Largest keys" heads={['Key', 'Size', 'Manager']} rows={largest} />
        <ListCard title="Most updated keys" heads={['Key', 'Updates', 'Manager']} rows={busiest} />
      </div>
    </>
  );
}

function summaryOf({
  complete,
  total,
  database,
  fastestGrowing: fastest,
  prefixes,
  tenants = [],
  warnings = [],
}: UsageReport): string[] {
  const lines = [...warnings.map((warning) => `Warning: ${warning}.`), ...(complete ? [] : [COUNTING])];
  for (const under of tenants)
    lines.push(`Tenants under ${under.prefix}: ${count(under.count)} of ${count(under.max)}.`);
  if (fastest !== undefined) {
    const manager = fastest.manager === undefined ? '' : `, last written by ${fastest.manager}`;
    lines.push(`Fastest growing: ${fastest.prefix} at ${growthText(fastest.growthBytesPerSecond)}${manager}.`);
  }
  if (total !== undefined && database !== undefined) {
    const { usedBytes, quotaBytes } = database;
    const quota = quotaBytes === undefined ? '' : `, ${percent((100 * usedBytes) / quotaBytes)} of its quota`;
    const keys = `${counted(total.keys, 'key')} ${total.keys === 1 ? 'holds' : 'hold'}`;
    const sizes = `${keys} ${bytes(total.liveBytes)}, and the history ${bytes(total.historyBytes)}.`;
    lines.push(`${sizes} The database uses ${bytes(usedBytes)}${quota}.`);
  } else if (prefixes.length === 0) {
    lines.push('No counted prefix starts with this one.');
  }
  return lines;
}

/** The first cell is the text of a link to the keys under `prefix`. */
interface Cells {
  readonly prefix: string;
  readonly texts: readonly [string, ...string[]];
}

function keyCells({ key, truncated, manager = '' }: KeyUsage, figure: string): Cells {
  return { prefix: truncated === true ? key.slice(0, -1) : key, texts: [key, figure, manager] };
}

function quotaCells({ prefix, unit, used, limit, complete }: QuotaUsage): Cells {
  const amount = (value: number): string => (unit === 'bytes' ? bytes(value) : counted(value, 'key'));
  const state =
    used >= limit ? 'rejects new keys' : complete ? `${percent((100 * used) / limit)} used` : 'still counting';
  return { prefix, texts: [prefix, amount(used), amount(limit), state] };
}

function ListCard({
  title,
  heads,
  rows,
}: {
  title: string;
  heads: readonly string[];
  rows: readonly Cells[];
}): VNode | null {
  if (rows.length === 0) return null;
  return (
    <section class="card usage-list scroll" aria-label={title} tabIndex={-1}>
      <h2>{title}</h2>
      <table>
        <Heads names={heads} numbers={heads.slice(1)} />
        <tbody>
          {rows.map(({ prefix, texts: [name, ...texts] }) => (
            <tr key={name}>
              <td class="key">
                <a class="mono" href={href('keys', { prefix })}>
                  {name}
                </a>
              </td>
              {texts.map((text) => (
                <td class="number">{text}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
