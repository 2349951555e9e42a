/**
 * The fault type `cluster`. Each round starts a cluster, sends it traffic, and injects process and network faults.
 * After the recovery, it checks everything that the clients observed against the store's history.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import { sample } from '../support/metrics.ts';
import { until } from '../support/until.ts';
import type { FaultType, Round } from './campaign.ts';
import { checkResponses } from './checks/responses.ts';
import { checkCompactions } from './checks/compactions.ts';
import { checkLeases, checkLocks } from './checks/leases.ts';
import type { Ledger } from './checks/ledger.ts';
import { checkSingleKeys } from './checks/single-keys.ts';
import { shown } from './checks/violation.ts';
import { checkWatch } from './checks/watches.ts';
import { checkWrites } from './checks/writes.ts';
import { FaultCluster, type ClusterOptions } from './cluster.ts';
import { faultNamed, possibleFaults } from './faults/all.ts';
import type { Fault } from './faults/fault.ts';
import { agreedLedger, disarm, expectHealthy, leasesEnded } from './final-checks.ts';
import { History } from './history.ts';
import { NAMESPACE_CONDITIONS, NamespaceNetwork } from './network/namespaces.ts';
import { PROXY_CONDITIONS, ProxyNetwork } from './network/proxy-network.ts';
import { paddingSuffix } from './padding.ts';
import { planRound, type RoundPlan, type Step } from './plan.ts';
import { Traffic } from './traffic/traffic.ts';

export interface ClusterFaultOptions extends Pick<
  ClusterOptions,
  'kind' | 'mixed' | 'members' | 'heartbeatMs' | 'electionMs' | 'peerTls'
> {
  readonly network: 'proxy' | 'namespaces';
  /** The latency between members. Only the proxy network has one. */
  readonly roundTripMs?: number | undefined;
  /** Names of faults. Default: all that this machine can inject. */
  readonly only?: readonly string[] | undefined;
  /** Makes some values large, up to this size. */
  readonly valueBytesMax?: number | undefined;
  /** Faults per round. */
  readonly steps?: number;
  /** After the faults, the clients continue until this is true. A slow machine then checks as much as a fast one. */
  readonly isEnough?: (history: History) => boolean;
}

export interface RoundReport {
  /** Requests that succeeded. */
  readonly ok: number;
  /** How many operations, events and so on each check covered. */
  readonly checked: Readonly<Record<string, number>>;
}

const WARMUP_MS = 700;
const WARMUP_REQUESTS = 100;
const RECOVERY_MS = 60_000;

export class ClusterFaults implements FaultType {
  readonly reports: RoundReport[] = [];
  readonly #options: ClusterFaultOptions;
  readonly #faults: readonly Fault[];

  constructor(options: ClusterFaultOptions) {
    const { kind, network, only } = options;
    if (network !== 'proxy' && options.roundTripMs !== undefined)
      throw new Error('a round trip needs the proxy network');
    const conditions = network === 'proxy' ? PROXY_CONDITIONS : NAMESPACE_CONDITIONS;
    const { possible, missing } = possibleFaults(
      { kind, network: { kind: network, conditions } },
      only?.map(faultNamed),
    );
    for (const [name, reason] of missing) console.info(`without ${name}: ${reason}`);
    this.#options = options;
    this.#faults = possible;
  }

  async run(round: Round): Promise<string> {
    const plan = planRound(round.seed, round.number, this.#faults, this.#options.steps);
    const { valueBytesMax } = this.#options;
    const sizes = new SeededRandom(round.seed + round.number);
    const history = new History(() => (valueBytesMax === undefined ? '' : paddingSuffix(sizes, valueBytesMax)));
    let ledger: Ledger | undefined;
    try {
      const played = await play(plan, this.#options, history, round);
      ({ ledger } = played);
      const checked = { ...check(history, ledger), announcements: played.announcements };
      const { ok, refused, unknown } = outcomes(history);
      this.reports.push({ ok, checked });
      const names = plan.steps.map(({ fault, alongside }) =>
        alongside === undefined ? fault : `${fault}+${alongside}`,
      );
      const counts = Object.entries(checked).map(([what, count]) => `${count} ${what}`);
      return `${names.join(', ')}: ${ok} ok, ${refused} refused, ${unknown} unknown; checked ${counts.join(', ')}`;
    } catch (error) {
      saveEvidence(round.directory, plan, history, ledger);
      throw error;
    }
  }
}

async function play(
  plan: RoundPlan,
  options: ClusterFaultOptions,
  history: History,
  { directory, random, note }: Round,
): Promise<{ ledger: Ledger; announcements: number }> {
  const network = options.network === 'proxy' ? new ProxyNetwork(random, options.roundTripMs) : new NamespaceNetwork();
  const smallVolume = plan.steps.some(({ fault }) => fault === 'disk-full');
  const cluster = await new FaultCluster({ ...options, network, directory, smallVolume }).start();
  const traffic = new Traffic(cluster, history, plan.seed * 1000 + plan.round, plan.compacts);
  try {
    await sleep(WARMUP_MS);
    await until('the first requests', () => outcomes(history).ok >= WARMUP_REQUESTS, RECOVERY_MS);
    for (const step of plan.steps) {
      await injectFaults(step, cluster, note);
      await sleep(step.restMs);
    }
    cluster.heal();
    note('the faults have ended');
    await cluster.leader(RECOVERY_MS);
    note('all members have the same leader');
    await until('enough requests', () => options.isEnough?.(history) ?? true, RECOVERY_MS);
    await traffic.stopWorkers();
    await disarm(cluster, RECOVERY_MS);
    const revision = await expectHealthy(cluster, history, RECOVERY_MS);
    note('all members are healthy');
    const last = await leasesEnded(cluster, history, revision);
    note('all leases have expired');
    await traffic.watchedTo(last, RECOVERY_MS);
    note('all watches are complete');
    await traffic.stop();
    const ledger = await agreedLedger(cluster, history, traffic.chronicle());
    note('all members have the same data');
    return { ledger, announcements: await announcementsOf(cluster) };
  } finally {
    await traffic.stop();
    traffic.close();
    await cluster.stop();
  }
}

/** Shows whether followers have committed by themselves. The counts of the processes that were killed are missing. */
async function announcementsOf({ members }: FaultCluster): Promise<number> {
  const name = 'quorate_follower_commits_announcements_total';
  const counts = await Promise.all(members.map(({ server }) => sample(server.endpoint, name)));
  return counts.reduce((sum, count) => sum + count, 0);
}

async function injectFaults(step: Step, cluster: FaultCluster, note: (what: string) => void): Promise<void> {
  const names = step.alongside === undefined ? [step.fault] : [step.fault, step.alongside];
  const faults = names.map((name, i) => {
    const random = new SeededRandom(step.seed + i);
    return faultNamed(name).make({ cluster, random, forMs: step.forMs, note });
  });
  const failed = (await Promise.allSettled(faults)).find((result) => result.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
}

/** The checks with the most specific messages run first. */
export function check(history: History, ledger: Ledger): Record<string, number> {
  const effects = checkWrites(history, ledger);
  checkResponses(history, ledger, effects);
  const operations = checkSingleKeys(history);
  const events = history.watches.reduce((sum, record) => sum + checkWatch(record, ledger), 0);
  const leases = checkLeases(history, ledger);
  const locks = checkLocks(history, ledger);
  const past = checkCompactions(history);
  return { effects: effects.size, operations, events, leases, locks, past, compactions: history.compactions.length };
}

function outcomes({ operations }: History): { ok: number; refused: number; unknown: number } {
  const ok = operations.filter(({ result }) => result !== undefined).length;
  const refused = operations.filter((operation) => operation.refused).length;
  return { ok, refused, unknown: operations.length - ok - refused };
}

function saveEvidence(directory: string, plan: RoundPlan, history: History, ledger: Ledger | undefined): void {
  const write = (name: string, lines: readonly string[]): void =>
    writeFileSync(join(directory, name), lines.join('\n'));
  write('plan.json', [JSON.stringify(plan, undefined, 2)]);
  write('operations.jsonl', history.operations.map(shown));
  write('leases.jsonl', [...history.leases.map(shown), ...history.holdings.map(shown)]);
  write('watches.jsonl', history.watches.map(shown));
  write('compactions.jsonl', history.compactions.map(shown));
  write('seen.jsonl', history.seen.map(shown));
  if (ledger !== undefined) write('ledger.jsonl', ledger.events.map(shown));
}
