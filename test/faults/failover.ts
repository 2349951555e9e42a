/** Measures the write outage after the leader is stopped or killed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { RawClient, RpcError } from '../support/raw-client.ts';
import type { FaultCluster, Member } from './cluster.ts';

export interface Failover {
  /** From the signal to the first write that is acknowledged in a later term. */
  readonly nextTermMs: number;
  /** The longest time without an acknowledged write. */
  readonly gapMs: number;
  /** The time from the signal to the start of the last failed write. Undefined if none failed. */
  readonly lastFailureMs: number | undefined;
  readonly failures: readonly string[];
}

const BEFORE_MS = 500;
const AFTER_MS = 700;
const NEXT_TERM_MAX_MS = 60_000;
const PATIENCE_MS = 10_000;
const PAUSE_MS = 10;

interface Acknowledged {
  readonly calledMs: number;
  readonly atMs: number;
  readonly term: bigint;
}

interface Failed {
  readonly calledMs: number;
  readonly atMs: number;
  readonly error: string;
}

/**
 * Sends a write every few milliseconds to each member in turn, without waiting for earlier ones. A write that the old
 * leader has dropped hangs until the server's timeout, and must not delay the others.
 */
class Writers {
  readonly acknowledged: Acknowledged[] = [];
  readonly failed: Failed[] = [];
  readonly #all: readonly RawClient[];
  /** The members that get writes. */
  readonly #clients: RawClient[];
  readonly #running: Promise<void>;
  #stopped = false;

  constructor(members: readonly Member[]) {
    this.#all = members.map(({ address }) => new RawClient(address.directEndpoint));
    this.#clients = [...this.#all];
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
    // Does not wait for the writes that the old leader has dropped.
    for (const client of this.#all) client.close();
  }

  async #run(): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      void this.#write(this.#clients[i % this.#clients.length] as RawClient, i);
      await sleep(PAUSE_MS);
    }
  }

  async #write(client: RawClient, i: number): Promise<void> {
    const calledMs = performance.now();
    try {
      const { header } = await client.put({ key: `w${i % 100}`, value: String(i) }, { timeoutMs: PATIENCE_MS });
      this.acknowledged.push({ calledMs, atMs: performance.now(), term: header.raft_term });
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (this.#stopped) return;
      this.failed.push({ calledMs, atMs: performance.now(), error: error.message.replace(/(ECONNREFUSED).*/, '$1') });
      // Skips that member for now, as a client's load balancer does.
      const at = this.#clients.indexOf(client);
      if (at >= 0 && this.#clients.length > 1 && isGone(error)) this.#clients.splice(at, 1);
    }
  }
}

function isGone({ message }: RpcError): boolean {
  return /ECONNREFUSED|ECONNRESET|Connection dropped|No connection established|server stopped/.test(message);
}

/** Signals the leader under load. Resolves when it has restarted and the cluster is stable. */
export async function measureFailover(cluster: FaultCluster, signal: 'SIGTERM' | 'SIGKILL'): Promise<Failover> {
  const leader = await cluster.leader();
  const writers = new Writers(cluster.members);
  await sleep(BEFORE_MS);
  const term = writers.acknowledged.at(-1)?.term ?? 0n;
  const beganMs = performance.now();
  leader.server.signal(signal);
  let next: Acknowledged | undefined;
  while (next === undefined && performance.now() < beganMs + NEXT_TERM_MAX_MS) {
    await sleep(1);
    next = writers.acknowledged.findLast((ack) => ack.term > term);
  }
  next = writers.acknowledged.find((ack) => ack.term > term);
  await sleep(AFTER_MS);
  await writers.stop();
  await leader.server.exited();
  await cluster.restart(leader);
  await cluster.leader();
  if (next === undefined)
    throw new Error(`no write was acknowledged within ${NEXT_TERM_MAX_MS} ms after ${signal} of the leader`);
  const ackTimes = writers.acknowledged.map(({ atMs }) => atMs).toSorted((a, b) => a - b);
  const times = ackTimes.filter((atMs) => atMs > beganMs - BEFORE_MS);
  const gaps = times.slice(1).map((atMs, i) => atMs - (times[i] ?? atMs));
  const failures = writers.failed.filter(({ atMs }) => atMs > beganMs).toSorted((a, b) => a.calledMs - b.calledMs);
  return {
    nextTermMs: next.atMs - beganMs,
    gapMs: Math.max(...gaps),
    lastFailureMs: failures.length === 0 ? undefined : Math.max(0, (failures.at(-1)?.calledMs ?? 0) - beganMs),
    failures: failures.map(({ error }) => error),
  };
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[sorted.length >> 1] ?? NaN;
}

export function formatFailovers(failovers: readonly Failover[]): string {
  const list = (pick: (failover: Failover) => number): string =>
    failovers.map((each) => pick(each).toFixed(0)).join(' ');
  return (
    `no write acknowledged for ${list((each) => each.gapMs)} ms (median ${median(failovers.map((each) => each.gapMs)).toFixed(0)}), ` +
    `next term after ${list((each) => each.nextTermMs)} ms, last failed write started after ${list((each) => each.lastFailureMs ?? 0)} ms`
  );
}
