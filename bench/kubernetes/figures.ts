/** The measurements of one phase: what the clients observed, and what the servers consumed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cost, gain, MB, type Measurement } from '../case.ts';
import { withClient } from '../cases/clients.ts';
import type { Latencies } from '../load/latencies.ts';
import { deviceWrites, type WriteCounters } from '../servers/device.ts';
import type { Link } from '../servers/link.ts';
import type { LoopFigures } from '../servers/loop-probe-client.ts';
import type { Server } from '../servers/server.ts';
import type { Limits } from './limits.ts';
import type { Operation, Tally } from './tally.ts';

const MEMORY_SAMPLE_MS = 250;

function percentiles(name: string, latencies: Latencies, percents: readonly number[]): Measurement[] {
  if (latencies.count === 0) return [];
  return percents.map((percent) => cost(`${name} p${percent}`, latencies.percentileMs(percent), 'ms'));
}

export function writeFigures(tally: Tally): Measurement[] {
  return [
    ...percentiles('write', tally.writes, [50, 99, 99.9]),
    ...failures(tally, 'writes'),
    cost('share of failed writes', (100 * tally.failed('writes')) / Math.max(1, tally.scheduledWrites), '%'),
  ];
}

export function clientFigures(tally: Tally): Measurement[] {
  return [
    gain('successful writes', tally.acknowledgedPerSecond, '/s'),
    ...writeFigures(tally),
    cost('cancelled watchers', tally.cancelledWatchers, 'watchers'),
    cost('greatest watch lag', tally.watchLagMs / 1000, 's'),
    ...percentiles('watch delay', tally.watchDelays, [50, 99]),
    ...(tally.podLists.count === 0 ? [] : [cost('LIST of pods, mean', tally.podLists.meanMs, 'ms')]),
    ...(['LISTs', 'compactions'] as const).flatMap((operation) =>
      tally.failed(operation) === 0 ? [] : failures(tally, operation),
    ),
    ...percentiles('load generator lag', tally.generatorLag, [99]),
  ];
}

export function failures(tally: Tally, operation: Operation): Measurement[] {
  return [
    cost(`failed ${operation}`, tally.failed(operation), 'requests'),
    ...[...tally.failures[operation]].map(([text, count]) => cost(`failed ${operation} (${text})`, count, 'requests')),
  ];
}

interface Counters {
  readonly atMs: number;
  readonly serverCpuSeconds: number;
  /** For each quorate member. etcd has no main thread. */
  readonly mainThreadSeconds: readonly number[];
  readonly generatorCpuSeconds: number;
  readonly linkCpuSeconds: number;
  readonly device: WriteCounters | undefined;
  readonly charged: WriteCounters | undefined;
}

interface Observed {
  readonly servers: readonly Server[];
  readonly limits: Limits;
  readonly link: Link | undefined;
  readonly settings: { readonly loopDelay: boolean };
}

/** Observes the servers until the phase ends. Total CPU and writes are sums; the rest is of the worst member. */
export async function serverFigures(observed: Observed, tally: Tally): Promise<Measurement[]> {
  const { servers, link } = observed;
  const before = await readCounters(observed);
  const { endMs } = tally;
  const [after, ...members] = await Promise.all([
    sleep(Math.max(0, endMs - before.atMs)).then(() => readCounters(observed)),
    ...servers.map(async (server) => {
      const peak = (): Promise<number> => peakAnonymousBytes(server, endMs);
      return observed.settings.loopDelay ? server.loopDuring(peak) : ([await peak(), undefined] as const);
    }),
  ]);
  const statuses = await Promise.all(servers.map(({ port }) => withClient(port, (client) => client.status())));
  const seconds = (after.atMs - before.atMs) / 1000;
  const writes = (name: string, kind: 'device' | 'charged'): Measurement[] => {
    const [from, to] = [before[kind], after[kind]];
    if (from === undefined || to === undefined) return [];
    return [
      cost(`${name} write requests`, (to.requests - from.requests) / seconds, '/s'),
      cost(`${name} write bytes`, (to.bytes - from.bytes) / seconds / MB, 'MB/s'),
      ...(tally.payloadBytes === 0
        ? []
        : [cost(`${name} bytes per payload byte`, (to.bytes - from.bytes) / tally.payloadBytes, 'times')]),
    ];
  };
  const acknowledged = tally.acknowledgedPerSecond * seconds;
  const cpu = (name: string, cpuSeconds: number): Measurement[] => [
    cost(name, cpuSeconds / seconds, 'cores'),
    ...(acknowledged === 0 ? [] : [cost(`${name} per write`, (cpuSeconds * 1e6) / acknowledged, 'µs')]),
  ];
  const mainThreads = after.mainThreadSeconds.map((total, i) => total - (before.mainThreadSeconds[i] as number));
  return [
    ...writes('device', 'device'),
    ...writes('cgroup', 'charged'),
    ...cpu('server CPU', after.serverCpuSeconds - before.serverCpuSeconds),
    ...(mainThreads.length === 0 ? [] : cpu('main thread', Math.max(...mainThreads))),
    cost('load generator CPU', (after.generatorCpuSeconds - before.generatorCpuSeconds) / seconds, 'cores'),
    ...(link === undefined
      ? []
      : [cost('link CPU', (after.linkCpuSeconds - before.linkCpuSeconds) / seconds, 'cores')]),
    cost('peak anonymous memory', Math.max(...members.map(([bytes]) => bytes)) / MB, 'MB'),
    cost('dbSize', Math.max(...statuses.map(({ dbSize }) => dbSize)) / MB, 'MB'),
    cost('dbSizeInUse', Math.max(...statuses.map(({ dbSizeInUse }) => dbSizeInUse)) / MB, 'MB'),
    ...loopFigures(members.flatMap(([, loop]) => loop ?? [])),
  ];
}

function loopFigures(loops: readonly LoopFigures[]): Measurement[] {
  if (loops.length === 0) return [];
  const worst = (field: keyof LoopFigures): number => Math.max(...loops.map((loop) => loop[field]));
  return [
    cost('event-loop delay p99', worst('p99Ms'), 'ms'),
    cost('event-loop delay max', worst('maxMs'), 'ms'),
    cost('event-loop delay max, less waiting for a CPU', worst('ownMaxMs'), 'ms'),
  ];
}

async function readCounters({ servers, limits, link }: Observed): Promise<Counters> {
  const [linkCpuSeconds = 0, cpuSeconds, mainThreads] = await Promise.all([
    link?.cpuSeconds(),
    Promise.all(servers.map((server) => server.cpuSeconds())),
    Promise.all(servers.filter(({ kind }) => kind === 'quorate').map((server) => server.mainThreadSeconds())),
  ]);
  const { user, system } = process.cpuUsage();
  return {
    atMs: performance.now(),
    serverCpuSeconds: cpuSeconds.reduce((sum, seconds) => sum + seconds, 0),
    mainThreadSeconds: mainThreads.map(({ all }) => all),
    generatorCpuSeconds: (user + system) / 1e6,
    linkCpuSeconds,
    device: limits.device === undefined ? undefined : deviceWrites(limits.device),
    charged: limits.chargedWrites(),
  };
}

async function peakAnonymousBytes(server: Server, endMs: number): Promise<number> {
  let peak = 0;
  do {
    await sleep(Math.max(0, Math.min(MEMORY_SAMPLE_MS, endMs - performance.now())));
    peak = Math.max(peak, await server.anonymousBytes());
  } while (performance.now() < endMs);
  return peak;
}
