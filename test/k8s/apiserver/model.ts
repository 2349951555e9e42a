import type { ChannelCredentials } from '@grpc/grpc-js';
import { ApiServer } from './api-server.ts';
import { Errors } from './errors.ts';
import { Figures } from './figures.ts';
import { Findings } from './findings.ts';
import { Ledger } from './ledger.ts';
import { RateLimiter } from './pace.ts';
import { RESOURCES } from './resources.ts';

export interface ModelOptions {
  /** One per API server, in the gRPC client's format. */
  readonly endpoints: readonly string[];
  readonly credentials?: ChannelCredentials;
  readonly workers: number;
  readonly compactEveryMs: number;
  readonly random: () => number;
}

/** Several API servers on one store, and the record of the store's responses. */
export class Model {
  readonly figures = new Figures();
  readonly findings = new Findings();
  readonly errors = new Errors(this.findings, this.figures);
  readonly #ledgers = new Map(RESOURCES.map((type) => [type, new Ledger(type.name, this.findings)]));
  readonly #servers: readonly ApiServer[];
  #upkeep: NodeJS.Timeout | undefined;

  constructor({ endpoints, credentials, workers, compactEveryMs, random }: ModelOptions) {
    const context = { figures: this.figures, findings: this.findings, errors: this.errors, credentials };
    this.#servers = endpoints.map(
      (endpoint, i) =>
        new ApiServer({ number: i + 1, endpoint, ledgers: this.#ledgers, context, random, workers, compactEveryMs }),
    );
  }

  get connections(): number {
    return this.#servers.length * (RESOURCES.length + 1);
  }

  /** The number of watch events that were checked. */
  get checkedEvents(): number {
    return [...this.#ledgers.values()].reduce((sum, { checked }) => sum + checked, 0);
  }

  async start(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.start()));
    this.#upkeep = setInterval(() => {
      const nowMs = performance.now();
      for (const ledger of this.#ledgers.values()) ledger.forgetOld(nowMs);
      for (const server of this.#servers) server.checkLeases();
    }, UPKEEP_EVERY_MS);
  }

  /**
   * Sends up to `perSecond` writes across all API servers while `body` runs, then waits for every cache to catch up.
   */
  async traffic(perSecond: number, body: () => Promise<void>): Promise<void> {
    const began = performance.now();
    const pace = new RateLimiter(perSecond);
    for (const server of this.#servers) server.beginTraffic(pace);
    await body();
    this.figures.seconds += (performance.now() - began) / 1000;
    await Promise.all(this.#servers.map((server) => server.endTraffic()));
    for (const server of this.#servers) await server.catchUp(CATCH_UP_MS);
  }

  /** Whether the masterleases records of all API servers have expired, now that they are no longer renewed. */
  async masterLeasesEnded(): Promise<boolean> {
    const left = await Promise.all(this.#servers.map((server) => server.masterLease()));
    return left.every((count) => count === 0);
  }

  async stop(): Promise<void> {
    clearInterval(this.#upkeep);
    await Promise.all(this.#servers.map((server) => server.stop()));
  }
}

const UPKEEP_EVERY_MS = 1_000;
const CATCH_UP_MS = 60_000;
