/** Creates ConfigMaps continuously, through whichever API server serves, and remembers what was acknowledged. */
import { request } from 'node:https';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { eventually } from './commands.ts';

const PAUSE_MS = 500;
const CALL_TIMEOUT_MS = 20_000;

interface KubeObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
  readonly items?: readonly KubeObject[];
}

interface Kubeconfig {
  readonly clusters: readonly [{ readonly cluster: Readonly<Record<string, string>> }];
  readonly users: readonly [{ readonly user: Readonly<Record<string, string>> }];
}

export class ApiWrites {
  /** The revision of each acknowledged object. */
  readonly acknowledged = new Map<string, number>();
  /** The times at which a write had failed on every API server in turn. */
  readonly outages: string[] = [];
  readonly #addresses: readonly string[];
  readonly #tls: object;
  readonly #loop: Promise<void>;
  readonly #stopped = new AbortController();
  #at = 0;

  constructor(addresses: readonly string[], kubeconfig: string) {
    const { clusters, users } = parse(kubeconfig) as Kubeconfig;
    const decoded = (text = ''): string => atob(text);
    this.#addresses = addresses;
    this.#tls = {
      ca: decoded(clusters[0].cluster['certificate-authority-data']),
      cert: decoded(users[0].user['client-certificate-data']),
      key: decoded(users[0].user['client-key-data']),
    };
    this.#loop = this.#write();
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#loop;
  }

  /** Waits for a further write, and expects every acknowledged object. */
  async expectNoLoss(): Promise<void> {
    const count = this.acknowledged.size;
    await eventually(async () => expect(this.acknowledged.size).toBeGreaterThan(count));
    const names = [...this.acknowledged.keys()];
    const stored = new Set((await eventually(() => this.#call())).items?.map(({ metadata }) => metadata.name));
    expect(names.filter((name) => !stored.has(name))).toEqual([]);
  }

  async #write(): Promise<void> {
    for (let number = 0, failures = 0; !this.#stopped.signal.aborted; await sleep(PAUSE_MS)) {
      const name = `write-${number++}`;
      const created = await this.#call({ metadata: { name } }).catch(() => undefined);
      if (created !== undefined) this.acknowledged.set(name, Number(created.metadata.resourceVersion));
      failures = created === undefined ? failures + 1 : 0;
      if (failures === this.#addresses.length) this.outages.push(new Date().toISOString());
    }
  }

  async #call(body?: object): Promise<KubeObject> {
    const url = `https://${this.#addresses[this.#at % this.#addresses.length]}:6443/api/v1/namespaces/default/configmaps`;
    const headers = { 'content-type': 'application/json' };
    const options = {
      ...this.#tls,
      headers,
      method: body ? 'POST' : 'GET',
      signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    };
    try {
      return await new Promise((resolve, reject) => {
        request(url, options, (response) => {
          if ((response.statusCode ?? 500) < 300) resolve(json(response) as Promise<KubeObject>);
          else reject(new Error(`${url}: status ${response.resume().statusCode}`));
        })
          .on('error', reject)
          .end(body && JSON.stringify(body));
      });
    } catch (error) {
      this.#at++;
      throw error;
    }
  }
}
