import { setTimeout as sleep } from 'node:timers/promises';
import type { RawClient } from '../support/raw-client.ts';
import { all, windowed } from './load.ts';

export interface LeaseReport {
  /** Leases that the member lists at the end. */
  readonly alive: number;
  /** Responses that reported a lease as gone. */
  readonly gone: number;
  /** Errors that ended a stream. */
  readonly errors: readonly string[];
}

/**
 * Grants `count` leases, and keeps them alive while `during` runs, as client libraries do: each client sends its share
 * on one stream, and renews a lease when a third of its TTL has passed since the last response.
 */
export async function holdLeases(
  clients: readonly RawClient[],
  count: number,
  TTL: number,
  during: () => Promise<unknown>,
): Promise<LeaseReport> {
  const held = new Set<bigint>();
  const errors: string[] = [];
  let gone = 0;
  let isOver = false;
  await windowed(clients.length, 20, (at) => clients[at]!.status());
  const streams = clients.map((client) => client.leaseKeepAlive());
  const renewLater = (at: number, ID: bigint): void =>
    void sleep((TTL * 1000) / 3, undefined, { ref: false }).then(() => isOver || streams[at]!.send({ ID }));
  const reading = all(streams.length, async (at) => {
    try {
      for (;;) {
        const response = await streams[at]!.next(600_000);
        if (response.TTL > 0) renewLater(at, response.ID);
        else gone++;
      }
    } catch (error) {
      if (!isOver) errors.push(String(error));
    }
  });
  try {
    await windowed(count, 500, async (index) => {
      const at = index % clients.length;
      const { ID } = await clients[at]!.leaseGrant({ TTL });
      held.add(ID);
      streams[at]!.send({ ID });
    });
    await during();
    const { leases } = await clients[0]!.leaseLeases();
    return { alive: leases.filter(({ ID }) => held.has(ID)).length, gone, errors };
  } finally {
    isOver = true;
    for (const stream of streams) stream.cancel();
    await reading;
  }
}
