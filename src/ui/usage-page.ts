/** The usage page: what fills the store, by prefix and by key. */
import { explain, type Api } from './api.ts';
import { Chart, WINDOW_SECONDS } from './chart.ts';
import type { KeyUsage, QuotaUsage, UsageReport } from '#core/ports/usage-report.ts';
import { el, field, setText } from './dom.ts';
import { bytes, count, percent, short } from './format.ts';
import { History } from './history.ts';
import { PLAIN_INPUT } from './keys-page.ts';
import { POLL_SECONDS } from './overview.ts';
import { growthText, keysLink, sizeOf, UsageTree } from './usage-tree.ts';

const ROWS = { prefixes: '100', children: '20', keys: '10' };
/** The charts follow this many rows from the top of the table. */
const LINES_MAX = 5;
/** A deep prefix costs the member a scan, so the page pauses for this multiple of a request's duration. */
const PAUSE_FACTOR = 4;
const COUNTING = 'The count has not finished. Sizes are lower bounds, and prefixes and keys may be missing.';

export class UsagePage {
  readonly element: HTMLElement;
  readonly #api: Api;
  readonly #prefix = el<HTMLInputElement>('input.mono', { ...PLAIN_INPUT, name: 'prefix', placeholder: 'all keys' });
  readonly #message = el('p.card.message', { role: 'alert' });
  readonly #summary = el('div.card.summary', { role: 'status' });
  readonly #grid = el('div.split');
  readonly #tree = new UsageTree(() => void this.refresh());
  readonly #quotas = new ListCard('Quotas', ['Prefix', 'Used', 'Limit', 'State']);
  readonly #largest = new ListCard('Largest keys', ['Key', 'Size', 'Manager']);
  readonly #busiest = new ListCard('Most updated keys', ['Key', 'Updates', 'Manager']);
  readonly #history = new History(WINDOW_SECONDS / POLL_SECONDS);
  #charts: Chart[] = [];
  /** The prefixes that the charts have lines for. */
  #charted = '';
  #scope = '';
  /** Identifies the latest request. The response to an earlier one is discarded. */
  #requests = 0;
  #nextPollMs = 0;

  constructor(api: Api) {
    this.#api = api;
    const form = el('form.card.toolbar', {}, field('Prefix', this.#prefix));
    form.append(el('button.primary', { type: 'submit' }, 'Show'));
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      const query = new URLSearchParams({ prefix: this.#prefix.value });
      history.replaceState(null, '', `#/usage?${query.toString()}`);
      this.open(query);
    });
    const keys = el('div.split', {}, this.#largest.element, this.#busiest.element);
    const parts = [this.#message, this.#summary, this.#grid, this.#tree.element, this.#quotas.element, keys];
    this.element = el('main.usage', {}, form, ...parts);
    this.#show(undefined);
  }

  /** Opens the page with the URL parameter `prefix`. */
  open(query: URLSearchParams): void {
    this.#scope = query.get('prefix') ?? '';
    this.#prefix.value = this.#scope;
    void this.refresh();
  }

  poll(): void {
    if (this.element.isConnected && performance.now() >= this.#nextPollMs) void this.refresh();
  }

  async refresh(): Promise<void> {
    const startMs = performance.now();
    this.#nextPollMs = Infinity;
    const request = ++this.#requests;
    try {
      const view = await this.#api.usage({ ...ROWS, prefix: this.#scope, sort: this.#tree.sort });
      if (request !== this.#requests) return;
      setText(this.#message, '');
      this.#record(view);
      this.#show(view);
    } catch (error) {
      if (request !== this.#requests) return;
      setText(this.#message, explain(error));
      this.#show(undefined);
    }
    this.#nextPollMs = performance.now() + PAUSE_FACTOR * (performance.now() - startMs);
  }

  redraw(): void {
    for (const chart of this.#charts) chart.redraw();
  }

  #record({ prefixes }: UsageReport): void {
    const row: Record<string, number | undefined> = {};
    for (const usage of prefixes) {
      // A size that rises because it is being counted would look like growth.
      if (usage.complete) row[`size ${usage.prefix}`] = sizeOf(usage);
      row[`written ${usage.prefix}`] = usage.writtenBytesPerSecond;
    }
    this.#history.add(Date.now() / 1000, row);
  }

  #show(view: UsageReport | undefined): void {
    setText(this.#summary, view === undefined ? '' : summaryOf(view).join('\n'));
    this.#tree.show(view);
    this.#showCharts(view?.prefixes.slice(0, LINES_MAX).map(({ prefix }) => prefix) ?? []);
    const rate = (updates: number): string => `${short(updates / (view?.windowSeconds ?? 1))}/s`;
    this.#quotas.show(view?.quotas?.map(quotaCells) ?? []);
    this.#largest.show(view?.largestKeys.map((key) => keyCells(key, bytes(key.bytes))) ?? []);
    this.#busiest.show(view?.busiestKeys.map((key) => keyCells(key, rate(key.updates))) ?? []);
  }

  #showCharts(prefixes: string[]): void {
    // In key order, so that a line keeps its colour when two rows change places.
    const charted = prefixes.sort().join('\n');
    if (charted !== this.#charted) {
      this.#charted = charted;
      for (const chart of this.#charts) chart.close();
      const chart = (figure: string, title: string, unit: string): Chart =>
        new Chart({
          title,
          lines: prefixes.map((prefix, at) => ({ figure: `${figure} ${prefix}`, label: prefix, colour: at + 1 })),
          format: (value) => (value === undefined ? bytes(value) : bytes(value) + unit),
          topMin: 1000,
        });
      this.#charts = prefixes.length === 0 ? [] : [chart('size', 'Size', ''), chart('written', 'Written', '/s')];
      this.#grid.replaceChildren(...this.#charts.map(({ element }) => element));
    }
    for (const chart of this.#charts) chart.show(this.#history);
  }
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
    const sizes = `${count(total.keys)} keys hold ${bytes(total.liveBytes)}, and their history ${bytes(total.historyBytes)}.`;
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
  const amount = (value: number): string => (unit === 'bytes' ? bytes(value) : `${count(value)} keys`);
  const state =
    used >= limit ? 'rejects new keys' : complete ? `${percent((100 * used) / limit)} used` : 'still counting';
  return { prefix, texts: [prefix, amount(used), amount(limit), state] };
}

/** A titled table that is hidden while it is empty. */
class ListCard {
  readonly element: HTMLElement;
  readonly #body = el('tbody');
  #shown = '';

  constructor(title: string, heads: readonly string[]) {
    const head = el('tr', {}, ...heads.map((text, at) => el(at === 0 ? 'th' : 'th.number', {}, text)));
    const table = el('table', {}, el('thead', {}, head), this.#body);
    this.element = el('section.card.usage-list.scroll', { 'aria-label': title }, el('h2', {}, title), table);
  }

  show(rows: readonly Cells[]): void {
    this.element.hidden = rows.length === 0;
    const shown = JSON.stringify(rows);
    if (shown === this.#shown) return;
    this.#shown = shown;
    this.#body.replaceChildren(
      ...rows.map(({ prefix, texts: [name, ...texts] }) =>
        el('tr', {}, el('td.key', {}, keysLink(prefix, name)), ...texts.map((text) => el('td.number', {}, text))),
      ),
    );
  }
}
