/** The fault type `damage`: each round starts a cluster under load, and injects disk faults one after the other. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import { FaultyDisks } from '../../support/faulty-disk.ts';
import { sample } from '../../support/metrics.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { Supervisor } from '../../support/supervisor.ts';
import { TestCluster, type ClusterMember, type MemberIdentity } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import type { FaultType, Round } from '../campaign.ts';
import { saveSnapshot } from '../initial-snapshot.ts';
import { INJECT, type InjectDeps } from './inject.ts';
import {
  describeOutcome,
  ENDS,
  hasRecovered,
  isFailure,
  RECOVERY_MS_MAX,
  summarize,
  type End,
  type Outcome,
  type Scenario,
} from './outcome.ts';
import { awaitRecovery, integrityOf } from './recovery.ts';
import { preload, Workload } from './workload.ts';

/** Rounds take these in turn. The length shares no factor with the periods of the cluster's size and origin. */
const MIX: readonly Scenario[] = ['damage', 'unreadable', 'damage', 'during-repair', 'damage', 'unreadable', 'damage'];
/** A third detection would make a member's repair back off. */
const DAMAGES_PER_MEMBER = 2;
const OTHER_FAULTS_PER_ROUND = 3;
/** Longer than any fault and its recovery. */
const READY_MS = 180_000;
const FIRST_FLUSH_MS = 1500;

export interface DamageOptions {
  readonly kind: ServerKind;
  readonly faults: number;
  /** Default: all for quorate, and `damage` for etcd. */
  readonly scenarios?: readonly Scenario[] | undefined;
  /** Default: one member in every fifth round, and otherwise three. */
  readonly members?: number | undefined;
}

export class DamageFaults implements FaultType {
  readonly outcomes: Outcome[] = [];
  readonly #options: DamageOptions;
  readonly #scenarios: readonly Scenario[];
  #snapshot = '';
  #begun = 0;

  constructor(options: DamageOptions) {
    this.#options = options;
    this.#scenarios = options.scenarios ?? (options.kind === 'etcd' ? ['damage'] : MIX);
    if (options.kind === 'etcd' && this.#scenarios.some((scenario) => scenario !== 'damage'))
      throw new Error('etcd bypasses the library that fails reads: use --only damage');
  }

  get isDone(): boolean {
    return this.#begun >= this.#options.faults;
  }

  async prepare(directory: string): Promise<void> {
    this.#snapshot = await saveSnapshot(this.#options.kind, directory, preload);
  }

  async run(round: Round): Promise<string> {
    const disks = new FaultyDisks();
    const workload = new Workload(new SeededRandom(round.random.below(2 ** 32)));
    // Most clusters start from a snapshot, so that the WAL cannot rebuild their databases.
    const isRestored = round.number % 4 !== 0;
    let cluster: TestCluster | undefined;
    try {
      cluster = await this.#start(round, disks, isRestored);
      const { client, server } = await cluster.leader();
      if (!isRestored) await preload(client);
      workload.start(cluster.members.map((member) => member.client));
      await sleep(FIRST_FLUSH_MS);
      const isBackedUp = async (): Promise<boolean> =>
        (await sample(server.endpoint, 'quorate_backup_snapshot_timestamp_seconds')) > 0;
      if (this.#hasBackup(cluster.members.length)) await until('a snapshot in the backup', isBackedUp, RECOVERY_MS_MAX);
      return await this.#injectFaults(round, cluster, disks, workload);
    } finally {
      await workload.stop();
      await cluster?.stop();
      disks.remove();
    }
  }

  summary(): string {
    return summarize(this.outcomes);
  }

  #hasBackup(members: number): boolean {
    return members === 1 && this.#options.kind === 'quorate';
  }

  #start({ number, directory }: Round, disks: FaultyDisks, isRestored: boolean): Promise<TestCluster> {
    const { kind, members = number % 5 === 3 ? 1 : 3 } = this.#options;
    const prepare = async ({ name, peerUrl }: MemberIdentity, initial: string): Promise<string> => {
      const dataDir = disks.dataDir(name);
      const flags = [`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`];
      if (isRestored) await quorateOutput('snapshot', 'restore', this.#snapshot, `--data-dir=${dataDir}`, ...flags);
      return dataDir;
    };
    return TestCluster.start(
      Array.from({ length: members }, () => kind),
      this.#hasBackup(members) ? [`--backup-to=file://${join(directory, 'backup')}`] : [],
      { prepare, quorate: disks.command, readyTimeoutMs: READY_MS, logDir: directory },
    );
  }

  async #injectFaults(round: Round, cluster: TestCluster, disks: FaultyDisks, workload: Workload): Promise<string> {
    const { members } = cluster;
    const scenario = this.#scenarios[(round.number - 1) % this.#scenarios.length] as Scenario;
    const count = scenario === 'damage' ? members.length * DAMAGES_PER_MEMBER : OTHER_FAULTS_PER_ROUND;
    const lines = [`${scenario}, cluster of ${members.length}`];
    for (let at = 0; at < count && !this.isDone; at++) {
      this.#begun++;
      const victim = members[at % members.length] as ClusterMember;
      const random = new SeededRandom(round.random.below(2 ** 32));
      const outcome = await runFault(scenario, { cluster, victim, disks, random }, workload, round);
      const line = describeOutcome(outcome);
      this.outcomes.push(outcome);
      round.note(line);
      // etcd's outcomes are only counted, for comparison.
      if (this.#options.kind === 'quorate' && isFailure(outcome))
        throw new Error([line, ...members.map(({ name, server }) => `${name}: ${server.logTail(3)}`)].join('\n'));
      lines.push(line);
      if (!hasRecovered(outcome) || outcome.wrong.length + outcome.lost.length > 0) break;
    }
    return lines.join('\n  ');
  }
}

async function runFault(scenario: Scenario, deps: InjectDeps, workload: Workload, { note }: Round): Promise<Outcome> {
  const {
    cluster: { members },
    victim,
    disks,
  } = deps;
  const affected = scenario === 'damage' ? [victim] : members;
  const detections = new Map<ClusterMember, number>();
  for (const member of affected) detections.set(member, (await integrityOf(member.server)).detections);
  const supervisor = new Supervisor(affected.map(({ server }) => server));
  const recover = (some: readonly ClusterMember[]): Promise<End[]> =>
    Promise.all(some.map((one) => awaitRecovery(one, { workload, supervisor, note, detections: detections.get(one) })));
  try {
    const fault = await INJECT[scenario](deps);
    const startMs = performance.now();
    const ends = await recover(affected);
    // The others are checked last, because a repair must not harm them either.
    ends.push(...(await recover(members.filter((member) => !affected.includes(member)))));
    return {
      ...fault,
      scenario,
      members: members.length,
      end: ENDS.findLast((end) => ends.includes(end)) ?? 'broken',
      tookMs: performance.now() - startMs,
      wrong: workload.wrong.splice(0),
      lost: workload.lost.splice(0),
    };
  } finally {
    disks.heal();
    await supervisor.stop();
  }
}
