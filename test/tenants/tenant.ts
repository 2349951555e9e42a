/** A user with a prefix, and its own connection to each member. */
import assert from 'node:assert/strict';
import { decodeJsonMessage, encodeJsonMessage, USAGE_REPORT_PATH } from '#adapters/rpc/services/usage-service.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import type { WatchCreateRequest } from '../support/api-messages.ts';
import { AuthClient } from '../support/auth-client.ts';
import { RawClient } from '../support/raw-client.ts';
import { PARENT } from './plan.ts';

export const PASSWORD = 'password';
/** The campaign looks for refusals, not for delays, and its own client is slow during a flood. */
const TIMEOUT_MS = 120_000;

export class Tenant {
  readonly name: string;
  readonly prefix: string;
  readonly #clients: readonly RawClient[];
  #requests = 0;

  constructor(name: string, endpoints: readonly string[]) {
    this.name = name;
    this.prefix = `${PARENT}${name}/`;
    this.#clients = endpoints.map((endpoint) => new RawClient(endpoint));
    for (const client of this.#clients) client.timeoutMs = TIMEOUT_MS;
  }

  /** The members take turns. */
  get client(): RawClient {
    return this.#clients[this.#requests++ % this.#clients.length] as RawClient;
  }

  get range(): { key: string; range_end: string } {
    return { key: this.prefix, range_end: `${PARENT}${this.name}0` };
  }

  async login(): Promise<void> {
    for (const client of this.#clients) {
      client.metadata = (await new AuthClient(client).login(this.name, PASSWORD)).options.metadata ?? {};
    }
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  put(path: string, value: string | Buffer): Promise<unknown> {
    return this.client.put({ key: this.prefix + path, value });
  }

  /** Includes every write that was acknowledged before the call. */
  async usage(prefix: string): Promise<UsageReport> {
    const { client } = this;
    await client.range({ key: this.prefix });
    const query = encodeJsonMessage({ prefix, detect: true });
    return decodeJsonMessage(await client.unaryBytes(USAGE_REPORT_PATH, query)) as UsageReport;
  }

  /** Resolves to the reason if the watch is refused, and otherwise to undefined once it has delivered an event. */
  async watchOnce(request: WatchCreateRequest): Promise<string | undefined> {
    const stream = this.client.watch();
    try {
      stream.send({ create_request: request });
      const created = await stream.next();
      if (created.canceled) return created.cancel_reason;
      assert.notEqual((await stream.next()).events.length, 0, 'a watch delivered no event');
      return undefined;
    } finally {
      stream.cancel();
    }
  }
}
