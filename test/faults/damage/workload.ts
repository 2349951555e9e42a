/** Writes and reads during a fault, and checks every response against a model of the acknowledged writes. */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '#core/base/random.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { text } from '../../support/values.ts';

export const KEYS = 1500;
const TXN_KEYS = 100;
const PAGE_KEYS = 40;
const CALL = { timeoutMs: 1000 };

const keyOf = (at: number): string => `/k/${String(at).padStart(5, '0')}`;

/** Values of 100 B to 5 kB, in which any changed bit shows. */
function valueOf(at: number, version: number): string {
  const filler = createHash('sha1').update(`${at}.${version}`).digest('hex');
  return `${version};`.padEnd([100, 1000, 1000, 5000][at % 4] as number, filler);
}

export async function preload(client: RawClient): Promise<void> {
  for (let first = 0; first < KEYS; first += TXN_KEYS) {
    const puts = Array.from({ length: TXN_KEYS }, (_, at) => ({
      key: keyOf(first + at),
      value: valueOf(first + at, 0),
    }));
    await client.txn({ success: puts.map((put) => ({ request_put: put })) });
  }
}

export class Workload {
  /** Responses with a value that was never written, or without a key. */
  readonly wrong: string[] = [];
  /** Responses with an older value than one that had been acknowledged. */
  readonly lost: string[] = [];
  readonly #random: SeededRandom;
  /** The newest acknowledged version of each key. */
  readonly #versions = Array.from({ length: KEYS }, () => 0);
  /** Keys with a write that is in flight or has failed. It may still take effect, so their next write repeats it. */
  readonly #uncertain = new Set<number>();
  readonly #inFlight = new Set<number>();
  #loops: Promise<unknown> = Promise.resolve();
  #isRunning = false;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** One writer and one reader for each client. */
  start(clients: readonly RawClient[]): void {
    this.#isRunning = true;
    const repeat = async (step: () => Promise<unknown>, pauseMs: number): Promise<void> => {
      while (this.#isRunning)
        await step().then(
          () => sleep(pauseMs),
          () => sleep(100),
        );
    };
    const read = (client: RawClient) => (): Promise<void> =>
      this.check(client, this.#random.below(KEYS - PAGE_KEYS), PAGE_KEYS);
    this.#loops = Promise.all(
      clients.flatMap((client) => [repeat(() => this.#write(client), 30), repeat(read(client), 100)]),
    );
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#loops;
  }

  /** Reads these keys linearizably. Rejects if the request fails. */
  async check(client: RawClient, first = 0, count = KEYS): Promise<void> {
    const floors = this.#versions.slice(first, first + count);
    const { kvs } = await client.range(
      { key: keyOf(first), range_end: keyOf(first + count) },
      { timeoutMs: count > PAGE_KEYS ? 5000 : 1000 },
    );
    if (kvs.length !== count) return void this.wrong.push(`${kvs.length} of ${count} keys from ${keyOf(first)}`);
    for (const [offset, { key, value }] of kvs.entries()) {
      const [at, found] = [first + offset, text(value)];
      const version = Number.parseInt(found, 10);
      const newest = (this.#versions[at] as number) + (this.#uncertain.has(at) ? 1 : 0);
      if (text(key) !== keyOf(at) || found !== valueOf(at, version) || version > newest)
        this.wrong.push(`the value of ${keyOf(at)}`);
      else if (version < (floors[offset] as number))
        this.lost.push(`${keyOf(at)} has version ${version}, not ${floors[offset]}`);
    }
  }

  async #write(client: RawClient): Promise<void> {
    const at = this.#random.below(KEYS);
    if (this.#inFlight.has(at)) return;
    const isRetry = this.#uncertain.has(at);
    const before = this.#versions[at] as number;
    this.#uncertain.add(at);
    this.#inFlight.add(at);
    // The comparison makes the write read stored data, as those of Kubernetes do.
    const compare = [{ key: keyOf(at), target: 'VERSION', result: 'EQUAL', version: before + 1 }] as const;
    const { succeeded } = await client
      .txn({ compare, success: [{ request_put: { key: keyOf(at), value: valueOf(at, before + 1) } }] }, CALL)
      .finally(() => this.#inFlight.delete(at));
    // A retry fails its comparison if an earlier attempt took effect. Later reads verify that.
    if (!succeeded && !isRetry) return void this.wrong.push(`the comparison of ${keyOf(at)} failed`);
    this.#versions[at] = before + 1;
    this.#uncertain.delete(at);
  }
}
