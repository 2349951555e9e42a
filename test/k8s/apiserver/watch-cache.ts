import { setTimeout as sleep } from 'node:timers/promises';
import type { KeyValue } from '../../support/api-messages.ts';
import type { WatchStream } from '../../support/watch-helpers.ts';
import { text } from '../../support/values.ts';
import { continueAfter, type KubeStore } from '../../conformance/k8s/kube-store.ts';
import { type CacheState, isSame, shown, type Stored, storedOf } from './cache-state.ts';
import { type Errors, unlessCompacted } from './errors.ts';
import type { Figures } from './figures.ts';
import type { Findings } from './findings.ts';
import { sentMsOf } from './values.ts';

/** The interval of Kubernetes' progress requests while a consistent read waits. */
const PROGRESS_REQUEST_EVERY_MS = 100;
const RETRY_AFTER_MS = 50;
/** A watch that ignores progress requests for this long is considered dead. */
const SILENCE_MS = 30_000;
export const PAGE_LIMIT = 500;

interface Waiter {
  readonly revision: number;
  readonly done: () => void;
}

export interface CacheContext {
  readonly store: KubeStore;
  readonly prefix: string;
  readonly state: CacheState;
  readonly figures: Figures;
  readonly findings: Findings;
  readonly errors: Errors;
  /** Called for each list from which the cache starts. */
  readonly onList?: (objects: ReadonlyMap<string, Stored>) => void;
  /** Called for each event. */
  readonly onEvent?: (event: { type: 'PUT' | 'DELETE'; now: Stored; before?: Stored }) => void;
}

/** An API server's cache of one resource: it lists, watches from that revision, and resumes after interruptions. */
export class WatchCache {
  readonly #context: CacheContext;
  readonly #waiters = new Set<Waiter>();
  #stream: WatchStream | undefined;
  #stopped = false;
  #hasList = false;
  #running: Promise<void> = Promise.resolve();
  #asking: NodeJS.Timeout | undefined;

  constructor(context: CacheContext) {
    this.#context = context;
  }

  get state(): CacheState {
    return this.#context.state;
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    clearInterval(this.#asking);
    this.#stream?.cancel();
    await this.#running;
  }

  /** Resolves when the cache has reached `revision`, and sends progress requests meanwhile. */
  async until(revision: number, timeoutMs: number): Promise<void> {
    if (this.#hasList && this.state.revision >= revision) return;
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#waiters.delete(waiter);
        const where = `${this.#context.prefix} is at ${this.state.revision} and not at ${revision}`;
        reject(new Error(`${where} after ${timeoutMs} ms`));
      }, timeoutMs);
      const done = (): void => {
        clearTimeout(timer);
        resolve();
      };
      const waiter: Waiter = { revision, done };
      this.#waiters.add(waiter);
      this.#ask();
    });
  }

  /** A linearizable read from the cache, which is then compared with the store's list at the same revision. */
  async consistentRead(timeoutMs: number): Promise<void> {
    const { store, prefix, figures } = this.#context;
    await figures.timed('consistent read', async () => {
      const { header } = await store.page(prefix, 1);
      await this.until(Number(header.revision), timeoutMs);
    });
    const { revision } = this.state;
    const cached = new Map(this.state.objects);
    const list = await unlessCompacted(() => listAt(store, prefix, PAGE_LIMIT, revision));
    if (list === undefined) figures.gone++;
    else this.#compare(cached, list.objects, revision);
  }

  #compare(cached: ReadonlyMap<string, Stored>, listed: readonly Stored[], revision: number): void {
    const rule = 'a consistent read from the cache equals the list at its revision';
    const { findings, prefix } = this.#context;
    findings.hold(cached.size === listed.length, rule, () => {
      return `${prefix} at ${revision}: ${cached.size} objects in the cache, ${listed.length} in the list`;
    });
    for (const object of listed) {
      const own = cached.get(object.key);
      findings.hold(isSame(own, object), rule, () => `at ${revision}: ${shown(own)}, list ${shown(object)}`);
    }
  }

  async #run(): Promise<void> {
    const { figures, errors } = this.#context;
    while (!this.#stopped) {
      try {
        if (!this.#hasList) await this.#list();
        await this.#follow();
      } catch (error) {
        if (this.#stopped) return;
        figures.resumed++;
        errors.noteWatch(error);
        await sleep(RETRY_AFTER_MS);
      }
    }
  }

  async #list(): Promise<void> {
    const { store, prefix, figures } = this.#context;
    const list = await unlessCompacted(() => figures.timed('list', () => listAt(store, prefix, PAGE_LIMIT, 0)));
    if (list === undefined) return await this.#list();
    const { objects, revision } = list;
    this.state.reset(objects, revision);
    this.#context.onList?.(this.state.objects);
    this.#hasList = true;
    this.#wake();
  }

  async #follow(): Promise<void> {
    const { store, prefix, figures } = this.#context;
    this.#stream = await store.watch(prefix, BigInt(this.state.revision));
    this.#ask();
    while (!this.#stopped) {
      const response = await this.#stream.next(SILENCE_MS).catch((error: unknown) => {
        if (!String(error).includes('no message within')) throw error;
        if (this.#waiters.size === 0) return undefined;
        throw error;
      });
      if (response === undefined) continue;
      if (response.canceled) {
        this.#stream.cancel();
        if (response.compact_revision === 0n) throw new Error(`the watch was cancelled: ${response.cancel_reason}`);
        // On 410 Gone, the cache lists again.
        this.#hasList = false;
        figures.relisted++;
        return;
      }
      const nowMs = performance.now();
      for (const event of this.state.apply(response, nowMs).events) {
        this.#context.onEvent?.(event);
        const sentMs = event.type === 'PUT' ? sentMsOf(event.now.value) : undefined;
        if (sentMs !== undefined) figures.latencies['watch delay'].recordMs(nowMs - sentMs);
      }
      this.#wake();
    }
  }

  #wake(): void {
    for (const waiter of this.#waiters) {
      if (this.state.revision < waiter.revision) continue;
      this.#waiters.delete(waiter);
      waiter.done();
    }
  }

  #ask(): void {
    if (this.#asking !== undefined || this.#waiters.size === 0) return;
    this.#asking = setInterval(() => {
      if (this.#waiters.size > 0) {
        if (this.#stream?.ended === false) this.#stream.send({ progress_request: {} });
        return;
      }
      clearInterval(this.#asking);
      this.#asking = undefined;
    }, PROGRESS_REQUEST_EVERY_MS);
  }
}

/** Lists all pages at `revision`, or at the latest revision if it is 0. */
export async function listAt(
  store: KubeStore,
  prefix: string,
  limit: number,
  revision: number,
): Promise<{ objects: Stored[]; revision: number }> {
  let page = await store.page(prefix, limit, prefix, revision);
  const at = revision === 0 ? Number(page.header.revision) : revision;
  const kvs: KeyValue[] = [...page.kvs];
  while (page.count > page.kvs.length) {
    const last = page.kvs.at(-1);
    if (last === undefined) throw new Error(`a page of ${prefix} has more set but contains no keys`);
    page = await store.page(prefix, limit, continueAfter(last.key), at);
    if (page.kvs[0] !== undefined && text(page.kvs[0].key) <= text(last.key)) throw new Error('pages overlap');
    kvs.push(...page.kvs);
  }
  return { objects: kvs.map(storedOf), revision: at };
}
