import { setTimeout as sleep } from 'node:timers/promises';
import { type KubeClient, KubeError } from './kube-client.ts';
import { at, type KubeObject } from './kube-object.ts';

export interface ElectionTiming {
  /** A holder loses the Lease if it does not renew it for this long. */
  readonly durationMs: number;
  readonly renewMs: number;
}

/**
 * A candidate in a controller's leader election with a coordination Lease. It acquires a Lease that is free, or expired
 * by its own clock. If its renewals fail, it steps down before other candidates may take over.
 */
export class Contender {
  readonly name: string;
  readonly #client: KubeClient;
  readonly #path: string;
  readonly #lease: string;
  readonly #timing: ElectionTiming;
  #over = false;
  #done: Promise<void> = Promise.resolve();
  #renewedMs = -Infinity;
  /** The last observed version of the Lease, and when this contender first observed it. */
  #seen: { readonly version: string; readonly sinceMs: number } | undefined;

  constructor(name: string, client: KubeClient, path: string, lease: string, timing: ElectionTiming) {
    this.name = name;
    this.#client = client;
    this.#path = path;
    this.#lease = lease;
    this.#timing = timing;
  }

  /** True for half of the Lease's duration after a renewal, well before another contender may take over. */
  get believesItLeads(): boolean {
    return !this.#over && performance.now() - this.#renewedMs < this.#timing.durationMs / 2;
  }

  start(): void {
    this.#done = this.#run();
  }

  /** Releases the Lease. */
  async stop(): Promise<void> {
    const led = this.believesItLeads;
    this.#over = true;
    await this.#done;
    if (!led) return;
    const lease = await this.#client.get(`${this.#path}/${this.#lease}`);
    if (at(lease, 'spec.holderIdentity') !== this.name) return;
    await this.#client.replace(`${this.#path}/${this.#lease}`, { ...lease, spec: this.#spec('') });
  }

  /** Simulates a crash, without releasing the Lease. */
  die(): void {
    this.#over = true;
  }

  async #run(): Promise<void> {
    while (!this.#over) {
      const beganMs = performance.now();
      // Any error counts as a lost attempt, and is retried.
      const won = await this.#tryToLead().catch(() => false);
      // Count from before the request, because the other contenders count from when they observe its effect.
      if (won) this.#renewedMs = beganMs;
      await sleep(this.#timing.renewMs);
    }
  }

  async #tryToLead(): Promise<boolean> {
    const lease = await this.#read();
    if (this.#over) return false;
    if (lease === undefined) {
      await this.#client.create(this.#path, { metadata: { name: this.#lease }, spec: this.#spec(this.name) });
      return true;
    }
    const holder = at(lease, 'spec.holderIdentity') ?? '';
    const version = lease.metadata.resourceVersion ?? '';
    if (this.#seen?.version !== version) this.#seen = { version, sinceMs: performance.now() };
    const hasRunOut = performance.now() - this.#seen.sinceMs > this.#timing.durationMs;
    if (holder !== this.name && holder !== '' && !hasRunOut) return false;
    await this.#client.replace(`${this.#path}/${this.#lease}`, { ...lease, spec: this.#spec(this.name) });
    return true;
  }

  async #read(): Promise<KubeObject | undefined> {
    try {
      return await this.#client.get(`${this.#path}/${this.#lease}`);
    } catch (error) {
      if (error instanceof KubeError && error.status === 404) return undefined;
      throw error;
    }
  }

  #spec(holder: string): object {
    const renewTime = new Date().toISOString().replace('Z', '000Z');
    return {
      holderIdentity: holder,
      leaseDurationSeconds: Math.ceil(this.#timing.durationMs / 1000),
      renewTime,
      acquireTime: renewTime,
    };
  }
}
