/**
 * Runs a schedule of writes in an open loop, with compactions, watches and LISTs beside it.
 *
 * Writes are issued when they are due, however many are pending, and their latency counts from the scheduled time. A run consists
 * of phases. The schedule pauses between them, so that each phase ends with all responses and events received.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../load/client.ts';
import { Informer } from './informer.ts';
import type { Lister } from './lister.ts';
import type { Resource } from './resources.ts';
import type { Schedule } from './schedule.ts';
import { Tally } from './tally.ts';
import { Writer } from './writer.ts';

const TICK_MS = 1;

export interface Workload {
  readonly schedule: Schedule;
  readonly compactionMs: number;
  readonly watched: readonly Resource[];
  /** The LISTs of the first are timed. */
  readonly listers: readonly Lister[];
}

export interface Phase {
  readonly warmupMs: number;
  readonly durationMs: number;
}

/** The connections of one API server. Watches and LISTs have their own, so that large responses do not delay those of writes. */
type ApiServer = Readonly<Record<'writes' | 'watches' | 'lists', Client>>;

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

  /** Runs a phase with one API server for each port. `measure` is called when the warm-up ends. */
  async run<T>(ports: readonly number[], phase: Phase, measure: () => Promise<T>): Promise<readonly [Tally, T]> {
    const clients: Client[] = [];
    const open = async (port: number): Promise<Client> => {
      const client = await Client.open(port);
      clients.push(client);
      return client;
    };
    const abort = new AbortController();
    try {
      const apiServers: ApiServer[] = [];
      for (const port of ports)
        apiServers.push({ writes: await open(port), watches: await open(port), lists: await open(port) });
      return await this.#run(apiServers, phase, measure, abort.signal);
    } finally {
      abort.abort();
      for (const client of clients) client.close();
    }
  }

  async #run<T>(
    apiServers: readonly ApiServer[],
    phase: Phase,
    measure: () => Promise<T>,
    signal: AbortSignal,
  ): Promise<readonly [Tally, T]> {
    const { watched, listers, compactionMs } = this.#workload;
    const apiServer = (n: number): ApiServer => apiServers[n % apiServers.length] as ApiServer;
    let tally = new Tally(Infinity);
    const informers = apiServers.flatMap(({ watches }) =>
      watched.map((resource) => new Informer(watches, resource, this.#writer.ledger(resource), () => tally)),
    );
    await Promise.all(informers.map(({ created }) => created));

    const startMs = performance.now();
    tally = new Tally(startMs + phase.warmupMs);
    const endMs = tally.measuredFromMs + phase.durationMs;
    const until = (atMs: number): Promise<void> => sleep(Math.max(0, atMs - performance.now()), undefined, { signal });
    /** A task that overruns its interval delays the next one. The first always runs. */
    const every = async (firstMs: number, intervalMs: number, task: (n: number) => Promise<void>): Promise<void> => {
      for (let n = 0; n === 0 || Math.max(firstMs + n * intervalMs, performance.now()) < endMs - TICK_MS; n++) {
        await until(firstMs + n * intervalMs);
        await task(n);
      }
    };
    const [measured] = await Promise.all([
      until(tally.measuredFromMs).then(measure),
      this.#write((n) => apiServer(n).writes, startMs, endMs, tally, signal),
      every(startMs, compactionMs, () => this.#compact(apiServer(0).writes, tally)),
      ...listers.map((lister, i) => {
        // Staggered, so that the resources are not listed at the same time.
        const firstMs =
          tally.measuredFromMs + (Math.min(lister.intervalMs, phase.durationMs) * (i + 0.5)) / listers.length;
        return every(firstMs, lister.intervalMs, (n) => list(lister, apiServer(n).lists, tally, i === 0));
      }),
    ]);
    await Promise.all(informers.map((informer) => informer.verify()));
    return [tally, measured];
  }

  async #write(
    clientOf: (n: number) => Client,
    startMs: number,
    endMs: number,
    tally: Tally,
    signal: AbortSignal,
  ): Promise<void> {
    const originMs = startMs - this.#scheduleMs;
    for (let nowMs = startMs; nowMs < endMs && !signal.aborted;) {
      await sleep(TICK_MS);
      nowMs = Math.min(performance.now(), endMs);
      this.#scheduleMs = nowMs - originMs;
      this.#workload.schedule.advance(this.#scheduleMs, (write, dueMs) => {
        tally.record(tally.generatorLag, originMs + dueMs);
        this.#writer.issue(clientOf(tally.scheduledWrites), write, originMs + dueMs, tally);
      });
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

async function list(lister: Lister, client: Client, tally: Tally, isTimed: boolean): Promise<void> {
  const startMs = performance.now();
  try {
    await lister.list(client);
    if (isTimed) tally.podLists.recordMs(performance.now() - startMs);
  } catch (error) {
    tally.failWith('LISTs', error);
  }
}
