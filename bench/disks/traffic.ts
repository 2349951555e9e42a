/** An ordinary cluster's requests: 70% of the writes renew a Lease, 30% update a pod, and a read gets a pod. */
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import { encodePutRequest, type PutRequestInit } from '#core/gen/rpc.ts';
import { withClient } from '../cases/clients.ts';
import { Client, PATH } from '../load/client.ts';
import { Latencies } from '../load/latencies.ts';
import { preload, sendUntilAdmitted } from '../load/preload.ts';
import { KeySpace, seededRandom, shuffled, valueOf } from '../load/workload.ts';
import type { ClientFigures, Percentiles } from './verdicts.ts';

const POD_PREFIX = '/registry/pods/default/web-';
const podName = (number: number): string => String(number).padStart(10, '0');
export const PODS = new KeySpace(POD_PREFIX, podName);
export const POD_BYTES = 8000;
const POD_SHARE = 0.3;
const LEASES = new KeySpace('/registry/leases/kube-node-lease/');
const LEASE_BYTES = 500;
const NODES = 500;
export const MEAN_WRITE_BYTES = POD_SHARE * POD_BYTES + (1 - POD_SHARE) * LEASE_BYTES;
const READS_PER_WRITE = 0.5;
/** Only the writes reach a rate near the capacity. */
const READS_PER_SECOND_MAX = 30;
/** The time that Kubernetes' leader election gives a renewal. */
const DEADLINE_MS = 5000;
/** Kubernetes' objective for the p99 of an API call on one object. */
const SLOW_MS = 1000;
const BURST_WRITERS = 64;

export function podsIn(megabytes: number): number {
  return Math.ceil((megabytes * 1e6) / POD_BYTES);
}

export class Workload {
  readonly random = seededRandom(1);
  readonly #value = valueOf(POD_BYTES, this.random);
  readonly #pods: number;

  constructor(pods: number) {
    this.#pods = pods;
  }

  /** Writes the pods in random order, so that neighbours in a list are far apart on disk. */
  fill(port: number): Promise<void> {
    const order = shuffled(this.#pods, this.random);
    const keys = new KeySpace(POD_PREFIX, (number) => podName(order[number] as number));
    return preload(port, { keys, count: this.#pods, valueBytes: POD_BYTES });
  }

  podKey(): Uint8Array {
    return PODS.key(Math.floor(this.random() * this.#pods));
  }

  write(): PutRequestInit {
    if (this.random() < POD_SHARE) return { key: this.podKey(), value: this.#value };
    return { key: LEASES.key(Math.floor(this.random() * NODES)), value: this.#value.subarray(0, LEASE_BYTES) };
  }

  /** Makes `count` writes as fast as possible, with an equal share through each member. */
  async burstThrough(ports: readonly number[], count: number): Promise<void> {
    const isOver = (writes: number): boolean => writes >= count / ports.length;
    await Promise.all(ports.map((port) => withClient(port, (client) => this.burst(client, isOver))));
  }

  /** Writes in a closed loop until `isOver`. Resolves with the number of writes. */
  async burst(client: Client, isOver: (writes: number) => boolean): Promise<number> {
    let writes = 0;
    const write = async (): Promise<void> => {
      for (; !isOver(writes); writes++) await sendUntilAdmitted(client, PATH.put, encodePutRequest(this.write()));
    };
    await Promise.all(Array.from({ length: BURST_WRITERS }, write));
    return writes;
  }
}

/** Calls `send` as a Poisson process, until `signal` is aborted. */
export async function atRandomTimes(
  perSecond: number,
  random: () => number,
  signal: AbortSignal,
  send: () => void,
): Promise<void> {
  for (let dueMs = performance.now(); !signal.aborted;) {
    send();
    dueMs -= (1000 * Math.log(1 - random())) / perSecond;
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
  }
}

/** An open loop: requests go to random members at random times. A failed request also counts in the latencies. */
export class Traffic {
  readonly #writes = new Latencies();
  readonly #reads = new Latencies();
  readonly #errors: string[] = [];
  readonly #workload: Workload;
  readonly #clients: Client[] = [];
  readonly #pending = new Set<Promise<unknown>>();
  #sent = 0;
  #slowSuccesses = 0;

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  get figures(): ClientFigures {
    const of = (all: Latencies): Percentiles => ({ p50: all.percentileMs(50), p99: all.percentileMs(99) });
    const failedOrSlow = this.#errors.length + this.#slowSuccesses;
    return { writeMs: of(this.#writes), readMs: of(this.#reads), sent: this.#sent, errors: this.#errors, failedOrSlow };
  }

  async addMember(port: number): Promise<void> {
    this.#clients.push(await Client.open(port, undefined, DEADLINE_MS));
  }

  /** Resolves once `signal` is aborted and every request has ended. */
  async run(writesPerSecond: number, signal: AbortSignal): Promise<void> {
    const workload = this.#workload;
    const write = (): void => this.#send(this.#writes, (client) => client.put(workload.write()));
    const read = (): void => this.#send(this.#reads, (client) => client.range({ key: workload.podKey() }));
    const readsPerSecond = Math.min(READS_PER_SECOND_MAX, READS_PER_WRITE * writesPerSecond);
    await Promise.all([
      atRandomTimes(writesPerSecond, workload.random, signal, write),
      atRandomTimes(readsPerSecond, workload.random, signal, read),
    ]);
    await Promise.all(this.#pending);
    for (const client of this.#clients) client.close();
  }

  #send(latencies: Latencies, call: (client: Client) => Promise<unknown>): void {
    const client = this.#clients[Math.floor(this.#workload.random() * this.#clients.length)] as Client;
    this.#sent++;
    const startMs = performance.now();
    const request = call(client)
      .then(() => (this.#slowSuccesses += Number(performance.now() - startMs > SLOW_MS)))
      .catch((error: unknown) => this.#errors.push(messageOf(error)))
      .finally(() => {
        latencies.recordMs(performance.now() - startMs);
        this.#pending.delete(request);
      });
    this.#pending.add(request);
  }
}
