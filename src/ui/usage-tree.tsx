/** The table of prefixes: two levels, sorted by the server. Address: `sort`, and the expanded prefixes in `open`. */
import type { VNode } from 'preact';
import type { Figures, PrefixUsage, SortOrder, UsageReport } from '#core/ports/usage-report.ts';
import { amend, href, visit, type Params } from './address.ts';
import { bytes, count, NONE, short } from './format.ts';

interface Column {
  readonly sort: SortOrder;
  readonly title: string;
  readonly text: (figures: Figures) => string;
}

export function sizeOf({ liveBytes, historyBytes }: Figures): number {
  return liveBytes + historyBytes;
}

export function growthText(bytesPerSecond: number | undefined): string {
  return rate(bytesPerSecond, (value) => `${value > 0 ? '+' : ''}${bytes(value)}`);
}

function rate(perSecond: number | undefined, format: (value: number) => string): string {
  return perSecond === undefined ? NONE : `${format(perSecond)}/s`;
}

const COLUMNS: readonly Column[] = [
  { sort: 'size', title: 'Size', text: (figures) => bytes(sizeOf(figures)) },
  { sort: 'keys', title: 'Keys', text: ({ keys }) => count(keys) },
  { sort: 'live', title: 'Live', text: ({ liveBytes }) => bytes(liveBytes) },
  { sort: 'history', title: 'History', text: ({ historyBytes }) => bytes(historyBytes) },
  { sort: 'writes', title: 'Writes', text: ({ writesPerSecond }) => rate(writesPerSecond, short) },
  { sort: 'written', title: 'Written', text: ({ writtenBytesPerSecond }) => rate(writtenBytesPerSecond, bytes) },
  { sort: 'growth', title: 'Growth', text: ({ growthBytesPerSecond }) => growthText(growthBytesPerSecond) },
];

/** One row's content. `usage` is undefined for the row that sums up what is not listed. */
interface Line {
  readonly parent: string | undefined;
  readonly usage: PrefixUsage | undefined;
  readonly figures: Figures;
}

interface Props {
  readonly report: UsageReport;
  readonly sort: SortOrder;
  readonly params: Params;
}

export function UsageTree({ report, sort, params }: Props): VNode {
  // An escaped prefix has no line break.
  const open = new Set(params['open']?.split('\n'));
  const toggle = (prefix: string): void => {
    const prefixes = [...open.symmetricDifference(new Set([prefix]))];
    amend(href('usage', { ...params, open: prefixes.join('\n') || undefined }));
  };
  const lines = linesOf(open, undefined, report.prefixes, report.other);
  const sizeMax = Math.max(1, ...lines.map(({ figures }) => sizeOf(figures)));
  const direction = sort === 'prefix' ? 'ascending' : 'descending';
  return (
    <section class="card usage-tree scroll" aria-label="Prefixes" tabIndex={-1}>
      <table>
        <thead>
          <tr>
            {[{ sort: 'prefix', title: 'Prefix' }, ...COLUMNS].map((column, at) => (
              <th class={at === 0 ? undefined : 'number'} aria-sort={column.sort === sort ? direction : undefined}>
                <button class="link" onClick={() => visit(href('usage', { ...params, sort: column.sort }))}>
                  {column.title}
                </button>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {lines.map(({ parent, usage, figures }) => (
            <tr key={JSON.stringify([parent, usage?.prefix])} class={parent === undefined ? undefined : 'child'}>
              <td class="key">
                <button
                  class="link toggle"
                  aria-label={`Prefixes in ${usage?.prefix ?? ''}`}
                  aria-expanded={usage !== undefined && open.has(usage.prefix)}
                  disabled={usage === undefined || usage.children.length === 0}
                  onClick={() => toggle(usage?.prefix ?? '')}
                />
                {usage === undefined ? <span class="muted">other</span> : <Name parent={parent ?? ''} usage={usage} />}
              </td>
              {COLUMNS.map((column) => (
                <td class="number" data-label={column.title}>
                  {column.text(figures)}
                  {column.sort === 'size' && <meter aria-hidden="true" value={sizeOf(figures) / sizeMax} />}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Name({ parent, usage }: { readonly parent: string; readonly usage: PrefixUsage }): VNode {
  const { prefix, resource, complete } = usage;
  // The name of a resource is worth showing where the prefix does not end with it.
  const notes = [!prefix.endsWith(`/${resource}/`) && resource, !complete && 'still counting'];
  return (
    <>
      <a class="mono" href={href('keys', { prefix })}>
        {prefix.startsWith(parent) ? prefix.slice(parent.length) : prefix}
      </a>{' '}
      <span class="about muted">{notes.filter(Boolean).join(', ')}</span>
    </>
  );
}

function linesOf(
  open: ReadonlySet<string>,
  parent: string | undefined,
  listed: readonly PrefixUsage[],
  other: Figures | undefined,
): Line[] {
  const lines = listed.flatMap((usage) => [
    { parent, usage, figures: usage },
    ...(open.has(usage.prefix) ? linesOf(open, usage.prefix, usage.children, usage.other) : []),
  ]);
  return other === undefined ? lines : [...lines, { parent, usage: undefined, figures: other }];
}
