/** A real member with its real front end and HTTP/2 transport, on the virtual event loop and on disks in memory. */
import { expect } from 'vitest';
import { createEtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { clientLimits } from '#member/frontend/client-limits.ts';
import { FrontEnd } from '#member/frontend/front-end.ts';
import { Monitoring } from '#member/frontend/monitoring.ts';
import { nodeAuthPlatform } from '#member/wiring/auth.ts';
import { LocalMember } from '#member/wiring/local-member.ts';
import { collectWaitMetrics } from '#member/wiring/metrics/wait-metrics.ts';
import { planMemory } from '#server/memory-plan.ts';
import { MemoryBackend } from '../support/memory-backend.ts';
import { MemoryFileSystem } from '../support/memory-file-system.ts';
import { config as configOf } from '../unit/adapters/config/run.ts';
import { Client, type ClientOptions } from './client.ts';
import { COST } from './costs.ts';
import { EventLoop } from './event-loop.ts';
import { ShortageCheck } from './shortage-check.ts';

const MIB = 1024 ** 2;
const logger: RootLogger = { ...silentLogger, level: 'error', panic: fail, fatal: fail, child: () => logger };

export type Rig = Awaited<ReturnType<typeof startMember>>;

export async function startMember(memoryMib: number, warn: RootLogger['warn'] = () => {}) {
  const loop = new EventLoop();
  const disk = { syncMs: COST.sync, commitMs: COST.sync };
  const files = new MemoryFileSystem({ defer: (run) => loop.io.at(loop.nowMs + disk.syncMs, run) });
  const openBackend = (path: string): StoredBackend => {
    files.open(path, 'create').close();
    const backend = new MemoryBackend({ later: (run) => loop.io.at(loop.nowMs + disk.commitMs, run) });
    const view = backend.view.bind(backend);
    return Object.assign(backend, { view: () => charged(loop, view()), replaceBy: fail });
  };
  const memory = planMemory({ availableBytes: memoryMib * MIB, cpus: 1 });
  const registry = new MetricRegistry();
  const config = configOf(['--data-dir=/data']);
  const shared = { config, clock: loop, logger, registry, metrics: createEtcdMetrics(registry), onFatal: fail };
  /** When each revision was applied. */
  const appliedMs: number[] = [];
  const member: LocalMember = await loop.until(
    LocalMember.open({
      ...shared,
      auth: await nodeAuthPlatform(config.auth, loop),
      platform: { files, openBackend, memory, wal: { segmentBytes: 32 * MIB, fillAhead: false } },
      onEntry: ({ data }) => {
        loop.spend(COST.entry + COST.entryByte * data.length);
        appliedMs[member.state.store.currentRev] ??= loop.nowMs;
      },
    }),
  );
  const limits = clientLimits(loop, { ...logger, child: () => ({ ...logger, warn }) }, registry, memory);
  const serving = { ...shared, ...limits, transport: H2Transport };
  const frontEnd = new FrontEnd({
    ...serving,
    member,
    monitoring: new Monitoring(serving),
    tls: undefined,
    lookup: fail,
  });
  await loop.until(member.start());
  collectWaitMetrics(registry, { member, pool: limits.pool, frontEnd, loop });

  /** The highest use of each consumer, as a share of its entry in the plan. */
  const peaks = { clients: 0, 'pending-writes': 0, 'raft-log': 0, 'write-buffer': 0 };
  const note = (consumer: keyof typeof peaks, bytes: number): void =>
    void (peaks[consumer] = Math.max(peaks[consumer], bytes / memory.consumers[consumer]));
  const iterationsMs: number[] = [];
  const shortage = new ShortageCheck(limits.pool);
  loop.onIteration = (tookMs) => {
    shortage.check();
    const [{ pool }, { buffer }] = [limits, member.state];
    iterationsMs.push(tookMs);
    peaks.clients = Math.max(peaks.clients, pool.usedBytes / memory.poolBytes);
    note('pending-writes', member.server.proposals.bytes);
    note('raft-log', member.raft.logBytes);
    note('write-buffer', buffer.bytes + buffer.flushingBytes);
  };
  const clients: Client[] = [];
  const disconnectAll = (): void => {
    for (const client of clients.splice(0)) client.close();
  };
  const connect = (options: ClientOptions = {}): Client => {
    const client = new Client(loop, options);
    frontEnd.sinks.clients.http2.accept(client.socket);
    clients.push(client);
    return client;
  };
  return { ...limits, loop, member, disk, registry, appliedMs, peaks, iterationsMs, shortage, connect, disconnectAll };
}

/** Ends the run. No permit or revision hold may outlast its client. */
export async function expectAllReturned({ disconnectAll, loop, pool, member }: Rig): Promise<void> {
  disconnectAll();
  const held = () => [
    ...pool.lanes.map((lane) => lane.usedBytes + lane.wantedBytes),
    pool.evictor.holders,
    member.compactor.holds.size,
  ];
  for (let ms = 0; ms < 1000 && Math.max(...held()) > 0; ms += 50) await loop.runFor(50);
  expect(held()).toEqual(held().fill(0));
}

/** Each call of the view, and of its cursors, takes time. */
function charged<T extends object>(loop: EventLoop, target: T): T {
  return new Proxy(target, {
    get: (_, name) => {
      const value: unknown = Reflect.get(target, name);
      if (typeof value !== 'function') return value;
      return (...args: unknown[]): unknown => {
        loop.spend(COST.databaseCall);
        const result: unknown = Reflect.apply(value, target, args);
        return result instanceof Object && 'next' in result ? charged(loop, result) : result;
      };
    },
  });
}

function fail(what: string, cause?: unknown): never {
  throw new Error(what, { cause });
}
