/** The table of prefixes: two levels, sorted by the server. Rows are reused, so that a refresh keeps focus and selection. */
import type { Figures, PrefixUsage, SortOrder, UsageReport } from '#core/ports/usage-report.ts';
import { button, el, setText } from './dom.ts';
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

export function keysLink(prefix: string, text: string): HTMLElement {
  return el('a.mono', { href: `#/keys?prefix=${encodeURIComponent(prefix)}` }, text);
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

interface Row {
  readonly element: HTMLElement;
  readonly toggle: HTMLButtonElement;
  readonly note: HTMLElement;
  readonly share: HTMLMeterElement;
  readonly cells: readonly HTMLElement[];
}

/** One row's content. `usage` is undefined for the row that sums up what is not listed. */
interface Line {
  readonly parent: string | undefined;
  readonly usage: PrefixUsage | undefined;
  readonly figures: Figures;
}

export class UsageTree {
  readonly element: HTMLElement;
  #sort: SortOrder = 'size';
  readonly #heads = new Map<SortOrder, HTMLElement>();
  readonly #body = el('tbody');
  readonly #expanded = new Set<string>();
  #rows = new Map<string, Row>();
  #view: UsageReport | undefined;

  constructor(onSorted: () => void) {
    for (const { sort, title } of [{ sort: 'prefix', title: 'Prefix' } as const, ...COLUMNS]) {
      const choose = (): void => {
        this.#sortBy(sort);
        onSorted();
      };
      this.#heads.set(sort, el(sort === 'prefix' ? 'th' : 'th.number', {}, button(title, choose, 'button.link')));
    }
    this.#sortBy(this.#sort);
    const table = el('table', {}, el('thead', {}, el('tr', {}, ...this.#heads.values())), this.#body);
    this.element = el('section.card.usage-tree.scroll', { 'aria-label': 'Prefixes' }, table);
  }

  get sort(): SortOrder {
    return this.#sort;
  }

  show(view: UsageReport | undefined): void {
    this.#view = view;
    const lines = view === undefined ? [] : this.#linesOf(undefined, view.prefixes, view.other);
    const sizeMax = Math.max(1, ...lines.map(({ figures }) => sizeOf(figures)));
    const rows = new Map<string, Row>();
    for (const line of lines) {
      const id = JSON.stringify([line.parent, line.usage?.prefix]);
      const row = this.#rows.get(id) ?? this.#newRow(line);
      this.#fill(row, line, sizeMax);
      rows.set(id, row);
    }
    this.#rows = rows;
    const elements = [...rows.values()].map(({ element }) => element);
    const shown = this.#body.children;
    if (elements.length === shown.length && elements.every((element, at) => element === shown[at])) return;
    const focused = document.activeElement;
    this.#body.replaceChildren(...elements);
    if (focused instanceof HTMLElement && this.#body.contains(focused)) focused.focus({ preventScroll: true });
  }

  #sortBy(sort: SortOrder): void {
    this.#sort = sort;
    const direction = sort === 'prefix' ? 'ascending' : 'descending';
    for (const [column, head] of this.#heads) head.ariaSort = column === sort ? direction : null;
  }

  #linesOf(parent: string | undefined, listed: readonly PrefixUsage[], other: Figures | undefined): Line[] {
    const lines = listed.flatMap((usage) => [
      { parent, usage, figures: usage },
      ...(this.#expanded.has(usage.prefix) ? this.#linesOf(usage.prefix, usage.children, usage.other) : []),
    ]);
    return other === undefined ? lines : [...lines, { parent, usage: undefined, figures: other }];
  }

  #newRow({ parent, usage }: Line): Row {
    const prefix = usage?.prefix ?? '';
    const flip = (): void => {
      if (!this.#expanded.delete(prefix)) this.#expanded.add(prefix);
      this.show(this.#view);
    };
    const toggle = button('', flip, 'button.link.toggle');
    toggle.ariaLabel = `Prefixes in ${prefix}`;
    const text = parent !== undefined && prefix.startsWith(parent) ? prefix.slice(parent.length) : prefix;
    const name = usage === undefined ? el('span.muted', {}, 'other') : keysLink(prefix, text);
    const note = el('span.about.muted');
    const share = el<HTMLMeterElement>('meter', { 'aria-hidden': 'true' });
    const cells = COLUMNS.map(() => el('span'));
    const element = el(
      parent === undefined ? 'tr' : 'tr.child',
      {},
      el('td.key', {}, toggle, name, ' ', note),
      ...COLUMNS.map(({ sort, title }, at) =>
        el('td.number', { 'data-label': title }, cells[at], sort === 'size' ? share : undefined),
      ),
    );
    return { element, toggle, note, share, cells };
  }

  #fill({ toggle, note, share, cells }: Row, { usage, figures }: Line, sizeMax: number): void {
    toggle.disabled = usage === undefined || usage.children.length === 0;
    toggle.ariaExpanded = String(usage !== undefined && this.#expanded.has(usage.prefix));
    // The name of a resource is worth showing where the prefix does not end with it.
    const resource = usage?.resource !== undefined && !usage.prefix.endsWith(`/${usage.resource}/`) && usage.resource;
    setText(note, [resource, usage?.complete === false && 'still counting'].filter(Boolean).join(', '));
    share.value = sizeOf(figures) / sizeMax;
    for (const [at, { text }] of COLUMNS.entries()) setText(cells[at] as HTMLElement, text(figures));
  }
}
