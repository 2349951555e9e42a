/** Browses keys by prefix, a page at a time. */
import type { KeyValue } from './key-value.ts';
import { explain, type Api } from './api.ts';
import { escaped, successor, toBase64, unescaped } from './bytes.ts';
import { button, el, field, setText } from './dom.ts';
import { count } from './format.ts';
import { KeyDetail } from './key-detail.ts';
import { ENTRIES_PER_PAGE, foldersAbove, isFolder, listPage, type Folder, type Listing } from './key-listing.ts';
import { isObjectKey, summary } from './kubernetes.ts';

export class KeysPage {
  readonly element: HTMLElement;
  readonly #api: Api;
  readonly #onError: (error: unknown) => void;
  readonly #prefix = el<HTMLInputElement>('input.mono', {
    ...PLAIN_INPUT,
    name: 'prefix',
    placeholder: 'all keys',
  });
  readonly #revision = el<HTMLInputElement>('input.mono.short', {
    ...PLAIN_INPUT,
    name: 'revision',
    inputmode: 'numeric',
    placeholder: 'current',
  });
  readonly #flat = el<HTMLInputElement>('input', { type: 'checkbox', name: 'flat' });
  readonly #crumbs = el('nav.bar.crumbs', { 'aria-label': 'Folders' });
  readonly #rows = el('tbody');
  readonly #position = el('span.muted', { role: 'status' });
  readonly #message = el('p.message', { role: 'alert' });
  readonly #previous = button('Previous', () => void this.#changePage(-1));
  readonly #next = button('Next', () => void this.#changePage(1));
  readonly #detail = el('div.detail-place');
  /** The first key of each page so far. */
  #starts: Uint8Array[] = [];
  #at = 0;
  /** The revision at which all pages are read; 0 once a page has had to seek past a folder. */
  #asOf = 0;
  #count = 0;
  /** Identifies the latest load. The result of an earlier one is discarded. */
  #loads = 0;

  constructor(api: Api, onError: (error: unknown) => void) {
    this.#api = api;
    this.#onError = onError;
    const form = el('form.card.toolbar', {}, field('Prefix', this.#prefix), field('At revision', this.#revision));
    form.append(field('Flat list', this.#flat, 'label.check'));
    this.#flat.addEventListener('change', () => (form as HTMLFormElement).requestSubmit());
    form.append(el('button.primary', { type: 'submit' }, 'Show'));
    form.append(button('Open key', () => this.#open(unescaped(this.#prefix.value))));
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#remember();
      void this.#search();
    });
    const head = ['Key', 'Version', 'Mod revision'].map((name, i) => el(i === 0 ? 'th' : 'th.number', {}, name));
    const list = el(
      'section.card.key-list',
      { 'aria-label': 'Keys' },
      this.#crumbs,
      this.#message,
      el('div.bar.pager', {}, this.#previous, this.#next, this.#position),
      el('table', {}, el('thead', {}, el('tr', {}, ...head)), this.#rows),
    );
    this.element = el('main.keys', {}, form, el('div.split', {}, list, this.#detail));
  }

  /** Opens the page with the URL parameters `prefix`, `rev` and `flat`. */
  async open(query: URLSearchParams): Promise<void> {
    this.#prefix.value = query.get('prefix') ?? '';
    this.#revision.value = query.get('rev') ?? '';
    this.#flat.checked = query.has('flat');
    await this.#search();
  }

  /** Records the search in the URL without navigating. */
  #remember(): void {
    history.replaceState(null, '', this.#address(this.#prefix.value));
  }

  #address(prefix: string): string {
    const query = new URLSearchParams();
    if (prefix !== '') query.set('prefix', prefix);
    if (this.#revision.value !== '') query.set('rev', this.#revision.value);
    if (this.#flat.checked) query.set('flat', '1');
    return `#/keys?${query.toString()}`;
  }

  async #search(): Promise<void> {
    const revision = Number(this.#revision.value);
    if (!Number.isSafeInteger(revision) || revision < 0) {
      setText(this.#message, 'A revision is a whole number.');
      return;
    }
    this.#starts = [unescaped(this.#prefix.value)];
    this.#at = 0;
    this.#asOf = revision;
    this.#detail.replaceChildren();
    this.#showCrumbs(unescaped(this.#prefix.value));
    await this.#load();
  }

  async #changePage(by: number): Promise<void> {
    this.#at += by;
    await this.#load();
  }

  async #load(): Promise<void> {
    const load = ++this.#loads;
    const [prefix = new Uint8Array()] = this.#starts;
    this.#previous.disabled = true;
    this.#next.disabled = true;
    try {
      const listing = await listPage(this.#api, {
        prefix,
        start: this.#starts[this.#at] ?? prefix,
        isFlat: this.#flat.checked,
        revision: this.#asOf,
        seekRevision: this.#revision.value === '' ? 0 : this.#asOf,
      });
      if (load !== this.#loads) return;
      if (this.#at === 0) this.#count = listing.keys;
      this.#asOf = listing.revision;
      if (listing.next !== undefined) this.#starts[this.#at + 1] = listing.next;
      this.#show(listing);
      setText(this.#message, '');
      void this.#describe(listing.entries);
    } catch (error) {
      if (load !== this.#loads) return;
      this.#rows.replaceChildren();
      setText(this.#position, '');
      setText(this.#message, explain(error));
      this.#onError(error);
    }
    this.#previous.disabled = this.#at === 0;
  }

  /** Adds a summary of the Kubernetes object below each listed key. It takes one request per run of keys between folders. */
  async #describe(entries: Listing['entries']): Promise<void> {
    const places = [...this.#rows.querySelectorAll('.about')];
    const runs: { readonly key: Uint8Array; readonly place: Element }[][] = [[]];
    for (const [at, entry] of entries.entries()) {
      if (isFolder(entry) || !isObjectKey(entry.key)) runs.push([]);
      else runs.at(-1)?.push({ key: entry.key, place: places[at] as Element });
    }
    try {
      for (const run of runs) {
        const [first, last] = [run[0], run.at(-1)];
        if (first === undefined || last === undefined) continue;
        const request = { key: first.key, rangeEnd: successor(last.key), limit: run.length, revision: this.#asOf };
        const objects = await this.#api.objects(request);
        for (const { key, place } of run) {
          const object = objects.get(toBase64(key));
          if (object !== undefined) setText(place, summary(object));
        }
      }
    } catch {
      // The summaries are optional: the keys stay listed without them.
    }
  }

  #show({ entries, next }: Listing): void {
    this.#rows.replaceChildren(
      ...entries.map((entry) => (isFolder(entry) ? this.#folderRow(entry) : this.#row(entry))),
    );
    this.#next.disabled = next === undefined;
    const first = this.#at * ENTRIES_PER_PAGE;
    const rows = `${count(first + 1)}–${count(first + entries.length)}`;
    const span = entries.some(isFolder)
      ? `${rows}, with ${count(this.#count)} keys in all`
      : `${rows} of ${count(this.#count)}`;
    const revision = this.#asOf === 0 ? '' : ` at revision ${count(this.#asOf)}`;
    setText(this.#position, `${entries.length === 0 ? 'No keys' : span}${revision}`);
  }

  #showCrumbs(prefix: Uint8Array): void {
    const links = foldersAbove(prefix).map((folder, at, all) =>
      el('a.mono', { href: this.#address(escaped(folder)) }, escaped(folder.subarray(all[at - 1]?.length ?? 0))),
    );
    this.#crumbs.replaceChildren(el('a', { href: this.#address('') }, 'All'), ...links);
  }

  #folderRow({ prefix, keys }: Folder): HTMLElement {
    const link = el('a.mono', { href: this.#address(escaped(prefix)) }, escaped(prefix));
    const about = el('div.about.muted', {}, keys === 1 ? '1 key' : `${count(keys)} keys`);
    return el('tr.folder', {}, el('td.key', {}, link, about), el('td'), el('td'));
  }

  #row(kv: KeyValue): HTMLElement {
    const open = button(escaped(kv.key), () => this.#open(kv.key, row), 'button.link.mono');
    const row = el(
      'tr',
      {},
      el('td.key', {}, open, el('div.about.muted')),
      el('td.number', {}, count(kv.version)),
      el('td.number', {}, count(kv.modRevision)),
    );
    return row;
  }

  #open(key: Uint8Array, row?: HTMLElement): void {
    if (key.length === 0) return;
    for (const other of this.#rows.children) other.classList.toggle('selected', other === row);
    const detail = new KeyDetail(this.#api, key, this.#onError);
    this.#detail.replaceChildren(detail.element);
    const isBelow = row !== undefined && matchMedia('(max-width: 900px)').matches;
    void detail.load(this.#revision.value === '' ? 0 : this.#asOf).then(() => {
      if (isBelow) detail.element.scrollIntoView();
    });
  }
}

/** Input attributes that disable autocompletion, spell checking and capitalisation. */
export const PLAIN_INPUT = { type: 'text', autocomplete: 'off', spellcheck: 'false', autocapitalize: 'off' };
