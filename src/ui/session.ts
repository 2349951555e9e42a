/**
 * One user's dashboard: routes between pages, and polls the server every two seconds while visible.
 *
 * Invariant: a session shares nothing with the next one. It owns its pages and its Api, and its end aborts every request.
 * A response that still arrives reaches only elements that have left the document.
 */
import { alarmText } from './alarms.ts';
import { ApiError, explain, type Api } from './api.ts';
import type { ClusterView } from './cluster-view.ts';
import { button, el, setText } from './dom.ts';
import { header } from './header.ts';
import { KeysPage } from './keys-page.ts';
import type { Metrics } from '#core/base/metrics-text.ts';
import { Overview, POLL_SECONDS } from './overview.ts';
import { Risks } from './risks.ts';
import { UsagePage } from './usage-page.ts';
import { WatchPage } from './watch-page.ts';

const PAGES = ['overview', 'usage', 'keys', 'watch'] as const;
type PageName = (typeof PAGES)[number];
const TITLES: Readonly<Record<PageName, string>> = {
  overview: 'Overview',
  usage: 'Usage',
  keys: 'Keys',
  watch: 'Watch',
};

export class Session {
  readonly elements: readonly HTMLElement[];
  readonly #api: Api;
  readonly #onEnd: (reason: string) => void;
  readonly #overview = new Overview();
  readonly #usage: UsagePage;
  readonly #keys: KeysPage;
  readonly #watch: WatchPage;
  readonly #links = new Map<PageName, HTMLElement>();
  readonly #cluster = el('span.cluster.muted');
  readonly #health = el('span.health', { role: 'status' });
  readonly #banner = el('p.banner', { role: 'alert' });
  readonly #alarms = el('p.alarms', { role: 'alert' });
  readonly #risks = new Risks();
  readonly #container = el('div');
  #isRefused = false;
  /** Undefined until the server has answered. */
  #gateway: boolean | undefined;

  /** `onEnd` gets the text for the login page. */
  constructor(api: Api, user: string | undefined, onEnd: (reason: string) => void) {
    this.#api = api;
    this.#onEnd = onEnd;
    this.#usage = new UsagePage(api);
    this.#keys = new KeysPage(api, (error) => this.#failed(error));
    this.#watch = new WatchPage(api, (error) => this.#failed(error));
    for (const name of PAGES) this.#links.set(name, el('a', { href: `#/${name}` }, TITLES[name]));
    const account = el('span.user');
    if (user !== undefined)
      account.append(
        user,
        button('Log out', () => this.#logOut()),
      );
    const top = header(this.#cluster, el('nav', {}, ...this.#links.values()), this.#health, account);
    this.elements = [top, this.#alarms, this.#banner, this.#container];
  }

  start(): void {
    const untilClosed = { signal: this.#api.closed };
    const redraw = (): void => {
      this.#overview.redraw();
      this.#usage.redraw();
    };
    const noteRefusal = ({ effectiveDirective }: SecurityPolicyViolationEvent): void => {
      if (effectiveDirective === 'connect-src') this.#isRefused = true;
    };
    addEventListener('hashchange', () => this.#route(), untilClosed);
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redraw, untilClosed);
    document.addEventListener('securitypolicyviolation', noteRefusal, untilClosed);
    this.#route();
    void this.#pollUntilClosed();
  }

  async #pollUntilClosed(): Promise<void> {
    while (!this.#api.closed.aborted) {
      const startedMs = performance.now();
      if (!document.hidden) {
        this.#usage.poll();
        await this.#poll();
      }
      const restMs = POLL_SECONDS * 1000 - (performance.now() - startedMs);
      await new Promise((resolve) => setTimeout(resolve, Math.max(restMs, POLL_SECONDS * 500)));
    }
  }

  async #poll(): Promise<void> {
    const [cluster, metrics] = await Promise.allSettled([this.#api.cluster(), this.#api.metrics()]);
    // The session ended while the requests were in flight.
    if (this.#api.closed.aborted) return;
    const view: ClusterView | undefined = cluster.status === 'fulfilled' ? cluster.value : undefined;
    const read: Metrics | undefined = metrics.status === 'fulfilled' ? metrics.value : undefined;
    this.#overview.add({ seconds: Date.now() / 1000, metrics: read, cluster: view });
    const risks = view === undefined ? '' : this.#risks.text(view, read, performance.now() / 1000);
    this.#showHealth(view, risks !== '');
    setText(this.#alarms, view === undefined ? '' : `${alarmText(view, read)} ${risks}`.trim());
    if (view !== undefined) this.#showCluster(view);
    if (cluster.status === 'rejected') this.#failed(cluster.reason);
    else if (metrics.status === 'rejected') this.#failed(metrics.reason);
    else this.#warn('');
  }

  #showCluster(view: ClusterView): void {
    setText(this.#cluster, `cluster ${view.clusterId}`);
    if (this.#gateway === view.gateway) return;
    this.#gateway = view.gateway;
    if (!view.gateway) this.#route();
  }

  #showHealth(view: ClusterView | undefined, isAtRisk: boolean): void {
    const answering = view?.members.filter(({ status }) => status !== undefined).length ?? 0;
    const all = view?.members.length ?? 0;
    const isWell = view !== undefined && view.leader !== '0' && view.alarms.length === 0;
    const state = !isWell ? 'bad' : answering < all || isAtRisk ? 'warn' : 'good';
    this.#health.className = `health ${state}`;
    const leader = view?.leader === '0' ? 'no leader' : `${answering} of ${all} members answer`;
    setText(this.#health, view === undefined ? 'no answer' : leader);
  }

  #failed(error: unknown): void {
    if (error instanceof ApiError && error.isLoginNeeded) {
      this.#end(this.#api.isLoggedIn ? error.message : '');
      return;
    }
    const refused = 'the browser does not let this page ask: the server knows itself by another host name (docs/ui.md)';
    if (error instanceof ApiError) this.#warn(error.message);
    else this.#warn(`${this.#isRefused ? refused : explain(error)}; trying again`);
  }

  #warn(text: string): void {
    setText(this.#banner, text);
  }

  #logOut(): void {
    // The address may name a key. It stays when a token expires, so that the user returns to the same page.
    history.replaceState(null, '', location.pathname);
    this.#end('');
  }

  #end(reason: string): void {
    if (this.#api.closed.aborted) return;
    this.#api.close();
    this.#onEnd(reason);
  }

  #route(): void {
    const [, path = '', query = ''] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
    const name = PAGES.find((page) => page === path) ?? 'overview';
    for (const [page, link] of this.#links) {
      if (page === name) link.setAttribute('aria-current', 'page');
      else link.removeAttribute('aria-current');
    }
    document.title = name === 'overview' ? 'quorate' : `${TITLES[name]} · quorate`;
    if (name !== 'watch') this.#watch.stop();
    this.#container.replaceChildren(this.#page(name, new URLSearchParams(query)));
  }

  #page(name: PageName, query: URLSearchParams): HTMLElement {
    if (name === 'overview') return this.#overview.element;
    if (this.#gateway === false) {
      const text =
        'Keys are read through the JSON gateway, which this address does not serve: it is switched off ' +
        '(--enable-grpc-gateway), or this is an address for metrics only. The overview works without it.';
      return el('main', {}, el('p.card.notice', {}, text));
    }
    if (name === 'usage') {
      this.#usage.open(query);
      return this.#usage.element;
    }
    if (name === 'keys') void this.#keys.open(query);
    else this.#watch.open(query);
    return name === 'keys' ? this.#keys.element : this.#watch.element;
  }
}
