/** Client loads that the scenarios and the measurements share. */
import { setImmediate } from 'node:timers/promises';
import type { RawClient } from '../support/raw-client.ts';

/** The size of a txn that both servers accept by default. */
const TXN_OPS_MAX = 128;
const TXN_BYTES_MAX = 1_000_000;

/** Starts `count` calls at once. */
export function all<T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => call(index)));
}

/** As all(), for thousands of calls: Node closes a session that is given so many in one event-loop iteration. */
export function burst<T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> {
  let slice: Promise<void> = Promise.resolve();
  return all(count, (index) => {
    if (index % 500 === 0) slice = slice.then(() => setImmediate());
    return slice.then(() => call(index));
  });
}

/** Runs `count` calls, at most `inFlight` at a time. */
export async function windowed(
  count: number,
  inFlight: number,
  call: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await all(inFlight, async () => {
    while (next < count) await call(next++);
  });
}

/** Writes `count` keys below `prefix`. */
export async function fill(
  client: RawClient,
  prefix: string,
  count: number,
  valueBytes: number,
  lease = 0n,
): Promise<void> {
  const value = Buffer.alloc(valueBytes, 'v');
  const perTxn = Math.min(TXN_OPS_MAX, Math.floor(TXN_BYTES_MAX / valueBytes));
  await windowed(Math.ceil(count / perTxn), 16, (txn) => {
    const length = Math.min(perTxn, count - txn * perTxn);
    const success = Array.from({ length }, (_, at) => ({
      request_put: { key: `${prefix}${txn * perTxn + at}`, value, lease },
    }));
    return client.txn({ success });
  });
}

export async function grantLeases(client: RawClient, count: number, TTL: number): Promise<bigint[]> {
  const ids: bigint[] = [];
  await windowed(count, 1000, async () => ids.push((await client.leaseGrant({ TTL })).ID));
  return ids;
}
