/** Writes new keys continuously over mutual TLS, through whichever endpoint serves, and remembers what was acknowledged. */
import { Agent, request } from 'node:https';
import { json } from 'node:stream/consumers';
import { expect } from 'vitest';
import { until } from './until.ts';
import { WriteLoop } from './write-loop.ts';

const PAUSE_MS = 100;
const CALL_TIMEOUT_MS = 5000;
const WAIT_MS = 120_000;

interface Response {
  readonly header: { readonly revision: string; readonly cluster_id: string };
  readonly kvs?: readonly { readonly key: string }[];
}

export class TlsWriter {
  readonly #endpoints: readonly string[];
  readonly #agent: Agent;
  /** The revision of each acknowledged key. */
  readonly #acknowledged = new Map<string, number>();
  readonly #loop = new WriteLoop((number) => this.#write(`w${number}`), { loops: 1, pauseMs: PAUSE_MS });
  #at = 0;

  constructor(endpoints: readonly string[], credentials: { ca: string; cert: string; key: string }) {
    this.#endpoints = endpoints;
    this.#agent = new Agent({ ...credentials, keepAlive: true });
  }

  get revision(): number {
    return [...this.#acknowledged.values()].at(-1) ?? 0;
  }

  start(): void {
    this.#loop.start();
  }

  async stop(): Promise<void> {
    await this.#loop.stop();
    this.#agent.destroy();
  }

  /** Waits for further writes, and expects every acknowledged key. Resolves to their number. */
  async expectNoLoss(): Promise<number> {
    const count = this.#acknowledged.size + 3;
    await until('writes are acknowledged', () => Promise.resolve(this.#acknowledged.size >= count), WAIT_MS);
    const keys = [...this.#acknowledged.keys()];
    let stored = new Set<string>();
    const range = { key: btoa('w'), range_end: btoa('x'), keys_only: true };
    const read = async (): Promise<boolean> => {
      stored = new Set((await this.#call('range', range)).kvs?.map(({ key }) => atob(key)));
      return true;
    };
    await until('the keys are read', read, WAIT_MS);
    expect(keys.filter((key) => !stored.has(key))).toEqual([]);
    return keys.length;
  }

  /** A recovery may lose the writes after its revision, up to the last one before it. Returns their number. */
  forgive(after: number, through: number): number {
    const lost = [...this.#acknowledged].filter(([, revision]) => revision > after && revision <= through);
    for (const [key] of lost) this.#acknowledged.delete(key);
    return lost.length;
  }

  async #write(key: string): Promise<void> {
    const { header } = await this.#call('put', { key: btoa(key) });
    this.#acknowledged.set(key, Number(header.revision));
  }

  async #call(method: string, body: object): Promise<Response> {
    const url = `${this.#endpoints[this.#at % this.#endpoints.length]}/v3/kv/${method}`;
    const options = { method: 'POST', agent: this.#agent, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) };
    try {
      return await new Promise((resolve, reject) => {
        request(url, options, (response) => {
          if (response.statusCode === 200) resolve(json(response) as Promise<Response>);
          else reject(new Error(`${url}: status ${response.resume().statusCode}`));
        })
          .on('error', reject)
          .end(JSON.stringify(body));
      });
    } catch (error) {
      this.#at++;
      throw error;
    }
  }
}
