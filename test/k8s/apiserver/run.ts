import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { MASTER_LEASE_TTL_SECONDS } from './api-server.ts';
import { Model } from './model.ts';
import { StoreUnderTest } from './store-under-test.ts';

export interface RunOptions {
  readonly members: number;
  readonly apiServers: number;
  readonly workers: number;
  readonly compactEveryMs: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

/** One sample of a store's memory use. */
export interface MemorySample {
  readonly minute: number;
  readonly anonymousMb: number;
}

/** One store under the model: rounds of traffic with faults, and the resulting findings. */
export class Side {
  readonly kind: ServerKind;
  readonly model: Model;
  readonly memory: MemorySample[] = [];
  readonly #store: StoreUnderTest;
  readonly #options: RunOptions;
  readonly #random: SeededRandom;
  readonly #beganMs = performance.now();

  static async start(kind: ServerKind, options: RunOptions): Promise<Side> {
    const store = await StoreUnderTest.start(kind, options.members);
    const side = new Side(store, options);
    try {
      await side.model.start();
      return side;
    } catch (error) {
      await store.stop();
      throw error;
    }
  }

  private constructor(store: StoreUnderTest, options: RunOptions) {
    this.kind = store.kind;
    this.#store = store;
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.model = new Model({
      endpoints: Array.from({ length: options.apiServers }, (_, i) => store.endpoint(i)),
      workers: options.workers,
      compactEveryMs: options.compactEveryMs,
      random: () => this.#random.fraction(),
    });
  }

  /** Sends traffic for `durationMs`, during which a member is killed and restarted `crashes` times. */
  async round(durationMs: number, perSecond: number, crashes = 0): Promise<number> {
    const { figures } = this.model;
    const before = { writes: figures.writes, seconds: figures.seconds };
    await this.model.traffic(perSecond, async () => {
      for (let i = 0; i < crashes; i++) {
        await sleep(durationMs / (crashes + 1));
        await this.#crash();
      }
      await sleep(durationMs / (crashes + 1));
    });
    const minute = (performance.now() - this.#beganMs) / 60_000;
    this.memory.push({ minute, anonymousMb: this.#store.anonymousMb() });
    return (figures.writes - before.writes) / (figures.seconds - before.seconds);
  }

  /** The masterleases records must expire once they are no longer renewed. */
  async expectMasterLeasesEnd(): Promise<void> {
    const deadlineMs = performance.now() + MASTER_LEASE_TTL_SECONDS * 1000 + 30_000;
    while (performance.now() < deadlineMs) {
      if (await this.model.masterLeasesEnded()) return;
      await sleep(500);
    }
    this.model.findings.hold(false, 'lease expiry deletes the attached keys', () => 'masterleases keys still exist');
  }

  async stop(): Promise<void> {
    try {
      await this.model.stop();
    } finally {
      await this.#store.stop();
    }
  }

  async #crash(): Promise<void> {
    this.#options.log(`${this.kind}: kill -9`);
    this.model.errors.faultBegins();
    try {
      await this.#store.crash(() => this.#random.fraction());
    } finally {
      this.model.errors.faultEnds();
    }
  }
}
