/** The floods. Each is bounded, and would exhaust its resource if nothing stopped it. */
import { randomBytes } from 'node:crypto';
import { RpcError } from '../support/raw-client.ts';
import type { Flood, Plan } from './plan.ts';
import type { Tenant } from './tenant.ts';

/** Continuing after the first refusal shows that the refusals hold. */
const REFUSALS = 40;
const OBJECTS = 20;
/** The server allows 128 MiB for the keys of all watches. */
const WATCH_KEY_BYTES = 1024 ** 2;
const WATCHES_MAX = 400;
const LEASES_MAX = 40_000;

/** Resolves to the refusals. What the flood holds stays allocated until the tenant's connections close. */
type Run = (tenant: Tenant, plan: Plan) => Promise<string[]>;

async function repeat(
  concurrency: number,
  requestsMax: number,
  send: (at: number) => Promise<unknown>,
): Promise<string[]> {
  const refusals: string[] = [];
  let sent = 0;
  const work = async (): Promise<void> => {
    while (sent < requestsMax && refusals.length < REFUSALS) {
      await send(sent++).catch((error: unknown) => {
        if (!(error instanceof RpcError)) throw error;
        refusals.push(error.message);
      });
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return refusals;
}

/** As many writes as would fill the store twice. */
function overfill(plan: Plan, bytes: number, send: (at: number) => Promise<unknown>): Promise<string[]> {
  return repeat(plan.concurrency, (2 * plan.storeBytes) / bytes, send);
}

async function createObjects(tenant: Tenant, valueBytes: number): Promise<void> {
  await Promise.all(Array.from({ length: OBJECTS }, (_, at) => tenant.put(objectPath(at), randomBytes(valueBytes))));
}

/** What one request of a flood of puts stores. */
export function requestBytesOf({ flood, valueBytes }: Plan): number {
  return valueBytes * (flood === 'enlargements' ? 10 : flood === 'rewrites' ? 4 : 1);
}

function objectPath(at: number): string {
  return `configmaps/default/flood-${at}`;
}

export const RUNS: Readonly<Record<Flood, Run>> = {
  creates(tenant, plan) {
    const value = randomBytes(plan.valueBytes);
    return overfill(plan, value.length, (at) => tenant.put(objectPath(at), value));
  },
  updates(tenant, plan) {
    const value = randomBytes(plan.valueBytes);
    return overfill(plan, value.length, (at) => tenant.put(objectPath(at % 3), value));
  },
  /** The keys are created within the quota, and then grow far beyond it. */
  async enlargements(tenant, plan) {
    await createObjects(tenant, 10);
    const value = randomBytes(requestBytesOf(plan));
    return overfill(plan, value.length, (at) => tenant.put(objectPath(at % OBJECTS), value));
  },
  /** Tiny requests, each of which writes four stored values again. */
  async rewrites(tenant, plan) {
    const keys = [0, 1, 2, 3].map((at) => tenant.prefix + objectPath(at));
    for (const key of keys) await tenant.client.put({ key, value: randomBytes(plan.valueBytes) });
    const success = keys.map((key) => ({ request_put: { key, ignore_value: true } }));
    return overfill(plan, requestBytesOf(plan), () => tenant.client.txn({ success }));
  },
  leases(tenant) {
    return repeat(64, LEASES_MAX, () => tenant.client.leaseGrant({ TTL: 3600 }));
  },
  async lists(tenant, plan) {
    await createObjects(tenant, 10_000);
    return repeat(4 * plan.concurrency, 200, () => tenant.client.range(tenant.range));
  },
  /** After each refusal the keys get shorter, so that nothing is left for a short one. */
  async watches(tenant) {
    const stream = tenant.client.watch();
    const refusals: string[] = [];
    for (let at = 0, bytes = WATCH_KEY_BYTES; at < WATCHES_MAX && bytes >= 1; at++) {
      stream.send({ create_request: { key: Buffer.concat([Buffer.from(tenant.prefix), Buffer.alloc(bytes, 'k')]) } });
      const response = await stream.next();
      if (!response.canceled) continue;
      refusals.push(response.cancel_reason);
      bytes = Math.floor(bytes / 2);
    }
    return refusals;
  },
};
