/**
 * Measures what a backup to a folder costs puts. The same load alternates between a server with a backup and one
 * without.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { BenchCase, CaseContext, Measurement } from '../case.ts';
import type { Server } from '../servers/server.ts';
import { median } from '../statistics.ts';
import { measureUnary, type Shape } from './unary.ts';

const MANY: Shape = { connections: 10, streams: 50 };
const ONE: Shape = { connections: 1, streams: 1 };
/**
 * Two identical servers can differ persistently by more than the backup costs, so each repetition starts new servers.
 */
const REPETITIONS = 5;

export const backupCase: BenchCase = {
  name: 'backup',
  title: 'puts while a backup is written, beside puts without one',
  // The case starts ten servers and measures twenty loads.
  extraTimeMs: 180_000,
  run: async (context) => {
    // etcd has no continuous backup.
    if (context.kind === 'etcd') return [];
    const times = { many: [] as number[], one: [] as number[] };
    for (let turn = 0; turn < REPETITIONS; turn++) {
      const flags = [`--backup-to=${pathToFileURL(join(context.dir, `backup-${turn}`)).href}`];
      const backedUp = await context.start({ dataDir: `backed-up-${turn}`, flags });
      const plain = await context.start({ dataDir: `plain-${turn}` });
      const order = turn % 2 === 0 ? [backedUp, plain] : [plain, backedUp];
      const rates = await inTurn(context, order, MANY, 'rate');
      times.many.push((rates.get(plain) as number) / (rates.get(backedUp) as number));
      const latencies = await inTurn(context, order, ONE, 'p99');
      times.one.push((latencies.get(backedUp) as number) / (latencies.get(plain) as number));
      for (const server of order) await server.stop();
    }
    return [
      { name: 'time per put, 10 x 50', unit: 'times', better: 'less', value: median(times.many), headline: true },
      { name: 'p99 of single puts', unit: 'times', better: 'less', value: median(times.one) },
    ];
  },
};

async function inTurn(
  context: CaseContext,
  servers: readonly Server[],
  shape: Shape,
  name: string,
): Promise<Map<Server, number>> {
  const found = new Map<Server, number>();
  for (const server of servers) {
    const measurements: Measurement[] = await measureUnary(context, server, 'put', shape);
    const value = measurements.find((one) => one.name === name)?.value;
    if (value === undefined) throw new Error(`no ${name}`);
    found.set(server, value);
  }
  return found;
}
