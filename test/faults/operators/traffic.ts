/** Continuous writes, and the record of those that were acknowledged. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RawClient } from '../../support/raw-client.ts';
import { text } from '../../support/values.ts';

const PREFIX = 'written/';
const WRITERS = 3;
const PAUSE_MS = 10;
const CALL_MS = 1500;
const PAGE = 2000;

export class Traffic {
  readonly #clients: () => readonly RawClient[];
  /** Key → value. No key is written twice, because an unacknowledged write may still take effect. */
  readonly #acknowledged = new Map<string, string>();
  #count = 0;
  #stopped = true;
  #ended: Promise<unknown> = Promise.resolve();

  constructor(clients: () => readonly RawClient[]) {
    this.#clients = clients;
  }

  get acknowledged(): number {
    return this.#acknowledged.size;
  }

  start(): void {
    this.#stopped = false;
    this.#ended = Promise.all(Array.from({ length: WRITERS }, () => this.#write()));
  }

  /** Resolves when no write is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#ended;
  }

  /** The acknowledged keys that `client` lacks, or returns with a different value. */
  async missing(client: RawClient): Promise<string[]> {
    const expected = [...this.#acknowledged];
    const found = new Map<string, string>();
    for (let from = PREFIX; ;) {
      const { kvs, more } = await client.range(
        { key: from, range_end: `${PREFIX}~`, limit: PAGE },
        { timeoutMs: 20_000 },
      );
      for (const { key, value } of kvs) found.set(text(key), text(value));
      const last = kvs.at(-1);
      if (!more || last === undefined) break;
      from = `${text(last.key)}\0`;
    }
    return expected.filter(([key, value]) => found.get(key) !== value).map(([key]) => key);
  }

  async #write(): Promise<void> {
    while (!this.#stopped) {
      const number = this.#count++;
      const clients = this.#clients();
      const client = clients[number % clients.length];
      const [key, value] = [`${PREFIX}${String(number).padStart(8, '0')}`, `value ${number}`];
      try {
        await client?.put({ key, value }, { timeoutMs: CALL_MS });
        if (client !== undefined) this.#acknowledged.set(key, value);
      } catch {
        // The outcome is unknown.
      }
      await sleep(PAUSE_MS);
    }
  }
}
