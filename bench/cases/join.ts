/**
 * A new member joins during 5 MB/s of writes. Measures how long it takes to catch up, how many snapshots it needs, and
 * the latency of the leader's clients. Each server joins a cluster of its own kind and one of the other kind; the
 * latter needs an etcd binary of the cluster's version. The members use mutual TLS, as in every kubeadm cluster.
 */
import { get, type IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { text } from 'node:stream/consumers';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import { encodeMemberAddRequest, encodePutRequest } from '#core/gen/rpc.ts';
import { CertificateFolder } from '../../test/support/certificates.ts';
import type { BenchCase, CaseContext, Measurement } from '../case.ts';
import { Client, PATH } from '../load/client.ts';
import { clientTls, clientUrl } from '../load/client-tls.ts';
import { Latencies } from '../load/latencies.ts';
import { preload } from '../load/preload.ts';
import { KeySpace, OBJECT_BYTES, seededRandom, valueOf } from '../load/workload.ts';
import { type MemberPlace, newPlace, peerUrlOf, type Server, type ServerKind } from '../servers/server.ts';

const WRITES_PER_SECOND = 5000;
const WRITES_EVERY_MS = 20;
const UNANSWERED_MAX = 2000;
/** Enough entries that every server has compacted the start of its log. */
const LOG_ENTRIES = 20_000;
/** A million objects and the concurrent writes exceed the default quota. */
const FLAGS = ['--quota-backend-bytes=8589934592'];
const POLL_MS = 100;
const MEGABYTE = 1e6;

const OBJECTS = new KeySpace('join/');
const WRITTEN = new KeySpace('written/');

export const joinCase: BenchCase = {
  name: 'join',
  title: 'A member joins under 5 MB/s of writes',
  run: async (context) => {
    const other: ServerKind = context.kind === 'quorate' ? 'etcd' : 'quorate';
    const certificates = new CertificateFolder();
    try {
      const authority = await certificates.authority('members');
      const flags = [...FLAGS, ...authority.peerFlags(await authority.issue('member'))];
      const own = await join(context, flags, context.kind, 'joins its own kind');
      return [...own, ...(await join(context, flags, other, 'joins the other kind'))];
    } finally {
      certificates.remove();
    }
  },
};

async function join(
  context: CaseContext,
  flags: readonly string[],
  leaderKind: ServerKind,
  what: string,
): Promise<readonly Measurement[]> {
  const { joinObjects } = context.sizes;
  const version = context.versionOf(context.kind);
  if (leaderKind === 'quorate' && context.kind === 'etcd' && !isRecent(version)) {
    console.error(`skipped: etcd ${version} joins quorate: a cluster of quorate is at ${ETCD_COMPAT_VERSION}`);
    return [];
  }
  const leaderPlace = await newPlace(`${leaderKind}-leads`, true);
  const leader = await context.startAt(leaderKind, leaderPlace, flags);
  if (leader === undefined) return [];
  await preload(leader.port, { keys: OBJECTS, count: joinObjects, valueBytes: OBJECT_BYTES });
  const place = { ...(await newPlace(`${context.kind}-joins-${leaderKind}`, true)), isLearner: true };
  const writer = await Writer.start(leader.port);
  const memory = new PeakMemory(leader);
  try {
    await writer.until(Math.min(LOG_ENTRIES, joinObjects / 2));
    await addLearner(leader.port, place);
    writer.latencies = new Latencies();
    const startMs = performance.now();
    const initialCluster = `${leaderPlace.initialCluster},${place.initialCluster}`;
    const joined = (await context.startAt(context.kind, { ...place, initialCluster }, flags)) as Server;
    memory.add(joined);
    await untilFull(joined.port, joinObjects);
    const tookMs = performance.now() - startMs;
    const snapshots = await snapshotsSent(leader.port);
    const peaks = await memory.stop();
    const measured: Measurement[] = [
      { name: what, unit: 'ms', better: 'less', value: tookMs, headline: context.kind === leaderKind },
      { name: `${what}: snapshots`, unit: 'times', better: 'less', value: snapshots },
      { name: `${what}: put p99 at the leader`, unit: 'ms', better: 'less', value: writer.latencies.percentileMs(99) },
      { name: `${what}: memory of the leader`, unit: 'MB', better: 'less', value: (peaks[0] ?? 0) / MEGABYTE },
      { name: `${what}: memory of the new member`, unit: 'MB', better: 'less', value: (peaks[1] ?? 0) / MEGABYTE },
    ];
    await joined.kill();
    return measured;
  } finally {
    await memory.stop();
    writer.stop();
    await leader.kill();
  }
}

/** Whether an etcd member of this version can join a quorate cluster. */
function isRecent(version = ''): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [ownMajor = 0, ownMinor = 0] = ETCD_COMPAT_VERSION.split('.').map(Number);
  return major > ownMajor || (major === ownMajor && minor >= ownMinor);
}

async function addLearner(port: number, place: MemberPlace): Promise<void> {
  const client = await Client.open(port);
  try {
    const peerURLs = [peerUrlOf(place)];
    await client.unary(PATH.memberAdd, encodeMemberAddRequest({ peerURLs, isLearner: true }));
  } finally {
    client.close();
  }
}

async function untilFull(port: number, count: number): Promise<void> {
  const client = await Client.open(port);
  try {
    while ((await client.range({ ...OBJECTS.range, countOnly: true, serializable: true })).count < count) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  } finally {
    client.close();
  }
}

/** Includes failed snapshots. */
async function snapshotsSent(port: number): Promise<number> {
  const metrics = await metricsOf(port);
  const samples = metrics.matchAll(/^etcd_network_snapshot_send_(?:success|failures)\{[^}]*\} (\S+)$/gm);
  return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
}

/** Uses Node's https client, because fetch accepts a CA only for the entire process. */
function metricsOf(port: number): Promise<string> {
  const ca = clientTls()?.ca;
  return new Promise((resolve, reject) => {
    const take = (response: IncomingMessage): void => void text(response).then(resolve, reject);
    const url = `${clientUrl(port)}/metrics`;
    const request = ca === undefined ? get(url, take) : getSecurely(url, { ca }, take);
    request.on('error', reject);
  });
}

/** An open-loop writer: puts of 1 kB at a steady rate, without waiting for responses. */
class Writer {
  latencies = new Latencies();
  readonly #client: Client;
  readonly #value = valueOf(OBJECT_BYTES, seededRandom(7));
  #timer: NodeJS.Timeout | undefined;
  #next = 0;
  #unanswered = 0;
  #completed = 0;
  #error: unknown;

  static async start(port: number): Promise<Writer> {
    const writer = new Writer(await Client.open(port));
    writer.#timer = setInterval(() => writer.#writeSome(), WRITES_EVERY_MS);
    return writer;
  }

  private constructor(client: Client) {
    this.#client = client;
  }

  /** Resolves when this many puts have completed. */
  async until(count: number): Promise<void> {
    while (this.#completed < count) {
      if (this.#error !== undefined) throw this.#error;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** Puts that are still pending are not counted. */
  stop(): void {
    clearInterval(this.#timer);
    this.#client.close();
  }

  #writeSome(): void {
    for (let i = 0; i < (WRITES_PER_SECOND * WRITES_EVERY_MS) / 1000 && this.#unanswered < UNANSWERED_MAX; i++) {
      const startMs = performance.now();
      const key = WRITTEN.key(this.#next++ % 10_000);
      this.#unanswered++;
      this.#client.unary(PATH.put, encodePutRequest({ key, value: this.#value })).then(
        () => {
          this.#unanswered--;
          this.#completed++;
          this.latencies.recordMs(performance.now() - startMs);
        },
        (error: unknown) => {
          this.#unanswered--;
          this.#error ??= error;
        },
      );
    }
  }
}

function zeroIfGone(bytes: Promise<number>): Promise<number> {
  return bytes.catch(() => 0);
}

/** The peak anonymous memory of each server. */
class PeakMemory {
  readonly #servers: Server[];
  readonly #peaks: number[] = [];
  readonly #timer = setInterval(() => void this.#poll(), POLL_MS);

  constructor(...servers: Server[]) {
    this.#servers = servers;
  }

  add(server: Server): void {
    this.#servers.push(server);
  }

  async stop(): Promise<readonly number[]> {
    clearInterval(this.#timer);
    await this.#poll();
    return this.#peaks;
  }

  async #poll(): Promise<void> {
    const now = await Promise.all(this.#servers.map(async (server) => server.anonymousBytes()).map(zeroIfGone));
    for (const [at, bytes] of now.entries()) this.#peaks[at] = Math.max(this.#peaks[at] ?? 0, bytes);
  }
}
