/**
 * Runs a schedule of writes in an open loop, with compactions, watches and LISTs beside it.
 *
 * Writes are issued when they are due, however many are pending, and their latency counts from the scheduled time. A run consists
 * of phases. The schedule pauses between them, so that each phase ends with all responses and events received.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { withClient } from '../cases/clients.ts';
import { CallError, type Client, UNAVAILABLE } from '../load/client.ts';
import { ApiServer } from './api-server.ts';
import { Informer } from './informer.ts';
import type { Lister } from './lister.ts';
import type { Resource } from './resources.ts';
import type { Schedule, Write } from './schedule.ts';
import { Tally } from './tally.ts';
import { Writer } from './writer.ts';

const TICK_MS = 1;
const RETRY_MS = 100;

export interface Workload {
  readonly schedule: Schedule;
  /** Each phase also begins with a compaction. Default: no compactions. */
  readonly compactionMs?: number;
  readonly watched?: readonly Resource[];
  /** The LISTs of the first are timed. */
  readonly listers?: readonly Lister[];
  /** Of each call. That of a write counts from its scheduled time. Default: none. */
  readonly deadlineMs?: number | undefined;
}

/** The clients of a phase, while it runs. */
export interface Running {
  readonly apiServers: readonly ApiServer[];
  readonly watched: readonly Resource[];
  /** How long the oldest pending write has waited, and how far the slowest watcher is behind. */
  readonly delays: () => { writeDelayMs: number; watchLagMs: number };
}

export interface Phase {
  readonly warmupMs: number;
  /** Default: until the caller's measurement ends. */
  readonly durationMs?: number;
  /** How many times as fast the schedule runs. Default: 1. */
  readonly speed?: number;
  /** Default: `speed`. */
  readonly warmupSpeed?: number;
  /** Makes it a closed loop: the schedule runs as fast as needed to keep this many writes pending. */
  readonly inFlight?: number;
}

export type TimedPhase = Phase & { readonly durationMs: number };

export class OpenLoop {
  readonly #workload: Workload;
  readonly #writer = new Writer();
  /** How much of the schedule has run. */
  #scheduleMs = 0;
  /** The revision at the previous compaction, which the next one compacts to, and the revision compacted to last. */
  #compactTo = 0;
  #compacted = 0;

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  /** The speed of a phase with this many writes per second. */
  speedFor(perSecond: number): number {
    return perSecond / this.#workload.schedule.perSecond;
  }

  /** Runs a phase with one API server for each port. `measure` is called when the warm-up ends. */
  async run<T>(
    ports: readonly number[],
    phase: Phase,
    measure: (tally: Tally, running: Running) => Promise<T>,
  ): Promise<readonly [Tally, T]> {
    const apiServers = ports.map((port) => new ApiServer(port));
    const abort = new AbortController();
    try {
      const { schedule, deadlineMs } = this.#workload;
      await Promise.all(apiServers.map((apiServer) => apiServer.connect(schedule.resources, deadlineMs)));
      return await this.#run(apiServers, phase, measure, abort.signal);
    } finally {
      abort.abort();
      for (const apiServer of apiServers) apiServer.close();
    }
  }

  async #run<T>(
    apiServers: readonly ApiServer[],
    phase: Phase,
    measure: (tally: Tally, running: Running) => Promise<T>,
    signal: AbortSignal,
  ): Promise<readonly [Tally, T]> {
    const { watched = [], listers = [], compactionMs } = this.#workload;
    const apiServer = (n: number): ApiServer => apiServers[n % apiServers.length] as ApiServer;
    let tally = new Tally(Infinity);
    const [revision = 0] = await Promise.all(apiServers.map(({ port }) => withClient(port, revisionOnceCaughtUp)));
    const informers = apiServers.flatMap((each) =>
      watched.map(
        (resource) =>
          new Informer(each.client(resource), resource, this.#writer.ledger(resource), revision, () => tally),
      ),
    );
    await Promise.all(informers.map(({ created }) => created));

    const startMs = performance.now();
    tally = new Tally(startMs + phase.warmupMs, phase.durationMs);
    const until = (atMs: number): Promise<void> => sleep(Math.max(0, atMs - performance.now()), undefined, { signal });
    const delays: Running['delays'] = () => {
      const nowMs = performance.now();
      const watchLagMs = Math.max(0, ...informers.map((informer) => informer.lagMs(nowMs)));
      return { writeDelayMs: this.#writer.delayMs(nowMs), watchLagMs };
    };
    /** Resolves when a phase without a fixed duration ends. */
    const ended = Promise.withResolvers<'ended'>();
    /** A task that overruns its interval delays the next one. The first always runs. */
    const every = async (firstMs: number, intervalMs: number, task: (n: number) => Promise<void>): Promise<void> => {
      for (let n = 0; n === 0 || Math.max(firstMs + n * intervalMs, performance.now()) < tally.endMs - TICK_MS; n++) {
        if ((await Promise.race([until(firstMs + n * intervalMs), ended.promise])) === 'ended') return;
        await task(n);
      }
    };
    const [measured] = await Promise.all([
      until(tally.measuredFromMs).then(async () => {
        const result = await measure(tally, { apiServers, watched, delays });
        if (phase.durationMs === undefined) {
          tally.endMs = performance.now();
          ended.resolve('ended');
        }
        return result;
      }),
      this.#write(apiServer, phase, tally, signal),
      compactionMs === undefined
        ? Promise.resolve()
        : every(startMs, compactionMs, () => this.#compact(apiServer(0).client('compactions'), tally)),
      ...listers.map((lister, i) => {
        // Staggered, so that the resources are not listed at the same time.
        const firstMs =
          tally.measuredFromMs + (Math.min(lister.intervalMs, tally.durationMs) * (i + 0.5)) / listers.length;
        return every(firstMs, lister.intervalMs, (n) => list(lister, apiServer(n).client('LISTs'), tally, i === 0));
      }),
    ]);
    await Promise.all(informers.map((informer) => informer.verify()));
    return [tally, measured];
  }

  async #write(
    apiServer: (n: number) => ApiServer,
    { warmupMs, speed = 1, warmupSpeed = speed, inFlight }: Phase,
    tally: Tally,
    signal: AbortSignal,
  ): Promise<void> {
    const { schedule } = this.#workload;
    // The end of the warm-up, on the clock and in the schedule.
    const [originMs, scheduleOriginMs] = [tally.measuredFromMs, this.#scheduleMs + warmupMs * warmupSpeed];
    const speedAt = (offsetMs: number): number => (offsetMs < 0 ? warmupSpeed : speed);
    const issue = (write: Write, scheduleMs: number): void => {
      const offsetMs = scheduleMs - scheduleOriginMs;
      const dueMs = inFlight === undefined ? originMs + offsetMs / speedAt(offsetMs) : performance.now();
      tally.record(tally.generatorLag, dueMs);
      this.#writer.issue(apiServer(tally.scheduledWrites).client(write.resource), write, dueMs, tally);
    };
    const advanceTo = (scheduleMs: number): void => {
      this.#scheduleMs = scheduleMs;
      schedule.advance(scheduleMs, issue);
    };
    for (let nowMs = originMs - warmupMs; nowMs < tally.endMs && !signal.aborted;) {
      await sleep(TICK_MS);
      nowMs = Math.min(performance.now(), tally.endMs);
      if (inFlight === undefined) advanceTo(scheduleOriginMs + (nowMs - originMs) * speedAt(nowMs - originMs));
      else while (this.#writer.pending < inFlight) advanceTo(this.#scheduleMs + TICK_MS);
      tally.recordBacklog(this.#writer.pending, nowMs);
    }
    await this.#writer.drain();
  }

  /** As the API server does: to the revision of one interval earlier, without waiting for the physical removal. */
  async #compact(client: Client, tally: Tally): Promise<void> {
    try {
      const revision = this.#compactTo;
      this.#compactTo = await client.revision();
      if (revision <= this.#compacted) return;
      this.#compacted = revision;
      await client.compact({ revision });
    } catch (error) {
      tally.failWith('compactions', error);
    }
  }
}

/** A member may still be applying writes of the previous phase whose deadlines have passed. A linearizable read waits for that. */
async function revisionOnceCaughtUp(client: Client): Promise<number> {
  for (; ; await sleep(RETRY_MS)) {
    try {
      return await client.revision();
    } catch (error) {
      if (!(error instanceof CallError && error.status === UNAVAILABLE)) throw error;
    }
  }
}

async function list(lister: Lister, client: Client, tally: Tally, isTimed: boolean): Promise<void> {
  const startMs = performance.now();
  try {
    await lister.list(client);
    if (isTimed) tally.podLists.recordMs(performance.now() - startMs);
  } catch (error) {
    tally.failWith('LISTs', error);
  }
}
