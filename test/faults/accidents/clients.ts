/** The clients of a round. They know every write that a member has acknowledged. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RawClient } from '../../support/raw-client.ts';
import { eventually, until } from '../../support/until.ts';
import { text } from '../../support/values.ts';
import { KEY_PREFIX, keyOf, type Keys } from './ledger.ts';

const PAUSE_MS = 15;

export class Clients {
  /** What the members' data must have: the keys that they began with, and those that they have acknowledged since. */
  held = new Set<string>();
  /** Writes without a response, which the data may have too. */
  readonly #unsure = new Set<string>();
  readonly #connections: () => readonly RawClient[];
  #count = 0;

  constructor(connections: () => readonly RawClient[]) {
    this.#connections = connections;
  }

  /** Whether the members' data may have all of these keys. */
  mayHave(keys: Keys): boolean {
    return keys.isSubsetOf(this.held.union(this.#unsure));
  }

  /** The members' data is now exactly this. */
  reset(keys: Keys): void {
    this.held = new Set(keys);
    this.#unsure.clear();
  }

  /** Resolves to the revision of the last write. */
  async write(count: number): Promise<number> {
    let revision = 0;
    for (let i = 0; i < count; i++)
      await until('a write is acknowledged', async () => (revision = await this.#put()) > 0);
    return revision;
  }

  /** Writes without a break while `body` runs. */
  async during<T>(body: () => Promise<T>): Promise<T> {
    const done = new AbortController();
    const writing = (async (): Promise<void> => {
      for (; !done.signal.aborted; await sleep(PAUSE_MS)) await this.#put().catch(() => {});
    })();
    try {
      return await body();
    } finally {
      done.abort();
      await writing;
    }
  }

  read(): Promise<Keys> {
    return eventually('a read succeeds', async () => {
      const { kvs } = await this.#next().range({ key: KEY_PREFIX, range_end: `${KEY_PREFIX}~`, keys_only: true });
      return new Set(kvs.map(({ key }) => text(key)));
    });
  }

  async #put(): Promise<number> {
    const key = keyOf(++this.#count);
    this.#unsure.add(key);
    const { header } = await this.#next().put({ key, value: 'v' }, { timeoutMs: 3000 });
    this.held.add(key);
    return Number(header.revision);
  }

  #next(): RawClient {
    const connections = this.#connections();
    const connection = connections[this.#count % connections.length];
    if (connection === undefined) throw new Error('no member runs');
    return connection;
  }
}
