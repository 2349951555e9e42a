/** One soak: the load, the samples, and the verdict (README.md). */
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import { Model } from '../k8s/apiserver/model.ts';
import { runQuorate } from '../support/run-subcommand.ts';
import type { ClusterMember } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { SoakCluster, type Leak } from './cluster.ts';
import { shown, trendsOf, type Measure, type Sample, type Trend } from './growth.ts';
import { backupReadings, memberReadings } from './readings.ts';
import { get, takeSnapshot, VISITORS } from './visitors.ts';

export interface SoakOptions {
  readonly minutes: number;
  /** The API servers' writes per second. */
  readonly rate: number;
  readonly seed: number;
  readonly leaks: readonly Leak[];
  readonly log: (line: string) => void;
}

export interface SoakResult {
  readonly trends: readonly Trend[];
  /** Everything but growth that fails the run: wrong responses, errors, and tasks that did not run. */
  readonly problems: readonly string[];
  readonly summary: string;
}

/** In a shorter run, the members still warm up in the second half. */
export const MINUTES_MIN = 4;
/** The default of `rate`. */
export const RATE = 10;
const PERIODS = 120;
const PERIOD_MS = { min: 5000, max: 30_000 };
/** Before the run, these writes create the objects and get the hot code compiled. */
const WARM_UP = { writes: 3000, rate: 200, timeoutMs: 600_000 };
const VISIT_MS = 500;
/** Written once a second, so that WAL segments fill. It is random, because the backup compresses. */
const BLOB_BYTES = 128 * 1024;
const BOUNDARY = 2 ** 32;
/** What the log must show in the second half, of every member or of any. */
const TASKS = [
  { message: 'a scrub found no damage', of: 'every' },
  { message: 'saved snapshot to disk', of: 'every' },
  { message: 'client certificates changed', of: 'every' },
  { message: 'wrote a snapshot into the backup', of: 'some' },
  { message: 'removed old parts of the backup', of: 'some' },
] as const;

export async function soak(options: SoakOptions): Promise<SoakResult> {
  const { minutes, rate, seed, leaks, log } = options;
  const dir = join(import.meta.dirname, '../../.cache/soak', String(seed));
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  log(`seed ${seed}; the members' logs and the samples are in ${dir}`);
  const periodMs = Math.round(Math.min(Math.max((minutes * 60_000) / PERIODS, PERIOD_MS.min), PERIOD_MS.max));
  // The boundary falls into the first quarter, even if the machine reaches only half of the rate.
  const revision = BOUNDARY - WARM_UP.writes - Math.ceil((rate * minutes * 60) / 8);
  const cluster = await SoakCluster.create({ logDir: dir, periodMs, revision, leaks });
  try {
    return await new Soak(cluster, options, dir, periodMs).run();
  } finally {
    await cluster.stop();
  }
}

class Soak {
  readonly #cluster: SoakCluster;
  readonly #options: SoakOptions;
  readonly #dir: string;
  readonly #periodMs: number;
  readonly #model: Model;
  readonly #samples: Sample[] = [];
  readonly #end = new AbortController();
  #startMs = 0;
  #visits = 0;
  #loggedFindings = 0;
  /** The size of each member's log, and the number of compactions, when the second half began. */
  #half: { readonly logBytes: readonly number[]; readonly compactions: number } | undefined;

  constructor(cluster: SoakCluster, options: SoakOptions, dir: string, periodMs: number) {
    this.#cluster = cluster;
    this.#options = options;
    this.#dir = dir;
    this.#periodMs = periodMs;
    const random = new SeededRandom(options.seed);
    this.#model = new Model({
      endpoints: cluster.members.map(({ server }) => server.endpoint),
      credentials: cluster.pki.credentials,
      workers: 4,
      compactEveryMs: periodMs,
      random: () => random.fraction(),
    });
  }

  async run(): Promise<SoakResult> {
    const model = this.#model;
    const first = await this.#revision();
    try {
      await model.start();
      const isWarm = (): boolean => model.figures.writes >= WARM_UP.writes;
      await model.traffic(WARM_UP.rate, () => until('the warm-up ends', isWarm, WARM_UP.timeoutMs));
      this.#startMs = performance.now();
      await model.traffic(this.#options.rate, () => this.#load());
    } finally {
      await model.stop();
    }
    const last = await this.#revision();
    const problems = [...model.findings.details, ...this.#missingTasks(), ...(await this.#dataProblems())];
    if (first >= BOUNDARY || last <= BOUNDARY) problems.push(`the revisions ${first} to ${last} do not cross 2^32`);
    const { writes, compactions } = model.figures;
    const summary =
      `${writes} writes, ${model.checkedEvents} watch events checked, ${compactions} compactions, ` +
      `${this.#visits} short connections, revisions ${first} to ${last}`;
    return { trends: trendsOf(this.#samples), problems, summary };
  }

  get #progress(): number {
    return (performance.now() - this.#startMs) / (this.#options.minutes * 60_000);
  }

  async #load(): Promise<void> {
    const [cluster, periodMs] = [this.#cluster, this.#periodMs];
    const { members } = cluster;
    const member = (turn: number): ClusterMember => members[turn % members.length]!;
    const chore = (what: string, ms: number, body: (turn: number) => Promise<unknown>): Promise<void> =>
      this.#every(ms, (turn) => body(turn).catch((error: unknown) => this.#model.errors.note(what, error)));
    const chores = [
      chore('visit', VISIT_MS, async (turn) => {
        await VISITORS[Math.floor(turn / members.length) % VISITORS.length]!(cluster, member(turn));
        this.#visits++;
      }),
      chore('large put', 1000, (turn) => member(turn).client.put({ key: '/blob', value: randomBytes(BLOB_BYTES) })),
      chore('snapshot', periodMs, (turn) => takeSnapshot(member(turn), turn % 2 === 0)),
      chore('HashKV', periodMs, (turn) => member(turn).client.hashKv()),
      // Long enough for a reader thread.
      chore('list', periodMs / 3, (turn) => member(turn).client.range({ key: '/registry/', range_end: '/registry0' })),
      chore('renewal', periodMs, () => this.#renew()),
    ];
    try {
      // No multiple of this interval is a period, so the samples meet every phase of the periodic tasks.
      await this.#every(periodMs * 0.73, (turn) => this.#sample(turn));
    } finally {
      this.#end.abort();
      await Promise.all(chores);
    }
  }

  async #every(ms: number, body: (turn: number) => Promise<unknown>): Promise<void> {
    const { signal } = this.#end;
    for (let turn = 0; this.#progress < 1 && !signal.aborted; turn++) {
      await Promise.all([body(turn), sleep(ms, undefined, { signal }).catch(() => {})]);
    }
  }

  async #renew(): Promise<void> {
    const serial = await this.#cluster.renewCertificate();
    for (const member of this.#cluster.members) {
      const presented = await get(this.#cluster, member, '/metrics');
      const rule = 'a new connection gets the renewed certificate';
      this.#model.findings.hold(presented === serial, rule, () => `${member.name} presents ${presented}`);
    }
  }

  async #sample(turn: number): Promise<void> {
    const [cluster, progress] = [this.#cluster, this.#progress];
    if (progress >= 0.5) {
      const logBytes = cluster.members.map((member) => statSync(this.#logOf(member)).size);
      this.#half ??= { logBytes, compactions: this.#model.figures.compactions };
    }
    const samples: Sample[] = [];
    for (const member of cluster.members) {
      samples.push({ progress, owner: member.name, readings: await memberReadings(cluster, member) });
    }
    samples.push({ progress, owner: 'cluster', readings: await backupReadings(cluster) });
    this.#samples.push(...samples);
    appendFileSync(join(this.#dir, 'samples.jsonl'), samples.map((each) => `${JSON.stringify(each)}\n`).join(''));
    const { details } = this.#model.findings;
    for (const detail of details.slice(this.#loggedFindings)) this.#options.log(detail);
    this.#loggedFindings = details.length;
    if (turn % 8 !== 0) return;
    const all = (measure: Measure): string =>
      `${measure} ${samples
        .flatMap(({ readings }) => readings[measure] ?? [])
        .map((value) => shown(measure, value))
        .join(', ')}`;
    const { total } = this.#model.findings;
    this.#options.log(
      `${(100 * progress).toFixed(0).padStart(3)}%  ${all('heap')}; ${all('memory')}; ${total} violations`,
    );
  }

  #logOf({ name }: ClusterMember): string {
    return join(this.#dir, `${name}.log`);
  }

  /** A level means nothing if the task that could leak has not run. */
  #missingTasks(): string[] {
    const half = this.#half;
    if (half === undefined) return ['the second half has no sample'];
    const logs = this.#cluster.members.map((member, at) =>
      readFileSync(this.#logOf(member)).subarray(half.logBytes[at]),
    );
    const missing = TASKS.filter(({ message, of }) => !logs[of]((log) => log.includes(message)));
    return [
      ...missing.map(({ message }) => `a log of the second half lacks "${message}"`),
      ...(this.#model.figures.compactions > half.compactions ? [] : ['the second half has no compaction']),
    ];
  }

  /** Stops the members, because retention would remove objects while they are checked. */
  async #dataProblems(): Promise<string[]> {
    const { members, backupUrl, backupKeyFile } = this.#cluster;
    const hashes = await this.#cluster.hashes();
    const problems = new Set(hashes).size === 1 ? [] : [`the members' hashes differ: ${hashes.join(', ')}`];
    for (const { name, server } of members) if (!server.running) problems.push(`${name} has exited`);
    await Promise.all(members.map(({ server }) => server.kill()));
    const { exitCode, out, error } = await runQuorate('backups', backupUrl, '--check', `--key-file=${backupKeyFile}`);
    return exitCode === 0 ? problems : [...problems, `the backup fails its check: ${error}\n${out}`];
  }

  async #revision(): Promise<number> {
    return Number((await this.#cluster.members[0]!.client.range({ key: 'any' })).header.revision);
  }
}
