/** Runs lives concurrently, and sums up what they did. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { SourceMutation } from '../sim/source-mutations.ts';
import { ability, type Need } from '../support/needs.ts';
import { runRounds } from '../support/rounds.ts';
import type { HostName } from './hosts.ts';
import { withProgram } from './program.ts';
import type { Invariant } from './world.ts';

const UNSHARE = ['--net', '--mount', '--pid', '--kill-child', '--mount-proc'];
/** It only ends a hang. On kubeadm nodes, one step can revert, adopt and configure every node. */
const STEP_TIMEOUT_MS: Readonly<Record<HostName, number>> = { folder: 180_000, kubeadm: 540_000 };
const PROBE = 'ip link add switch type bridge && ip link add type veth && nsenter --version';

export const NAMESPACES: Need = ability('root, unshare, nsenter and ip', 'unshare', ...UNSHARE, 'sh', '-c', PROBE);

export interface LifePlan {
  readonly host: HostName;
  /** Whether commands are killed and run again. Default: on kubeadm nodes. */
  readonly kills?: boolean | undefined;
  readonly seed: number;
  readonly steps: number;
  /** The first steps, as far as they are possible. */
  readonly first: readonly string[];
  readonly work: string;
  readonly bundle: string;
}

export interface LifeResult {
  readonly seed: number;
  readonly steps: readonly string[];
  /** By table, row and outcome, with tabs between them. */
  readonly counts: Readonly<Record<string, number>>;
  readonly failure: { readonly kind: Invariant | 'harness'; readonly message: string } | undefined;
}

export interface Campaign extends Pick<LifePlan, 'host' | 'seed' | 'steps' | 'first' | 'kills'> {
  readonly lives: number;
  readonly jobs: number;
  readonly keepsGoing: boolean;
  /** Which lives leave their folders behind. */
  readonly keeps: 'all' | 'failed' | 'none';
  readonly bug?: SourceMutation | undefined;
}

export function runCampaign(campaign: Campaign, print: (line: string) => void): Promise<LifeResult[]> {
  const { host, steps, first, kills, keeps } = campaign;
  const results: LifeResult[] = [];
  const live = async (seed: number, bundle: string): Promise<boolean> => {
    const work = mkdtempSync(join(tmpdir(), `quorate-operator-${seed}-`));
    const result = await runLife({ host, seed, steps, first, kills, work, bundle });
    const { failure } = result;
    results.push(result);
    print(`${failure ? 'FAILED' : 'passed'}  seed ${seed}: ${result.steps.join(' ')}`);
    if (failure) print(`    ${failure.kind}: ${failure.message}`);
    if (keeps === 'all' || (failure && keeps === 'failed')) print(`    see ${join(work, 'transcript')}`);
    else rmSync(work, { recursive: true, force: true, maxRetries: 3 });
    return failure === undefined;
  };
  return withProgram(campaign.bug, async (bundle) => {
    const rounds = { first: campaign.seed, count: campaign.lives, jobs: campaign.jobs, keepGoing: campaign.keepsGoing };
    await runRounds(rounds, (seed) => live(seed, bundle));
    return results;
  });
}

async function runLife(plan: LifePlan): Promise<LifeResult> {
  const life = [process.execPath, join(import.meta.dirname, 'life.ts'), JSON.stringify(plan)];
  const timeout = (plan.steps + 2) * STEP_TIMEOUT_MS[plan.host];
  const child = spawn('unshare', [...UNSHARE, ...life], {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: {
      PATH: process.env['PATH'],
      ETCD_BIN_DIR: process.env['ETCD_BIN_DIR'],
      NODE_COMPILE_CACHE: join(dirname(plan.bundle), 'compiled'),
    },
    timeout,
    killSignal: 'SIGKILL',
  });
  await once(child, 'exit');
  const file = join(plan.work, 'result.json');
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as LifeResult;
  const message = child.killed
    ? `the life has exceeded its limit of ${timeout / 60_000} minutes`
    : `the life has ended with ${child.exitCode ?? child.signalCode}`;
  return { seed: plan.seed, steps: [], counts: {}, failure: { kind: 'harness', message } };
}

/** One line for each kind of step, command, advice, check and exclusion. */
export function summaryOf(results: readonly LifeResult[]): string[] {
  const counts = results
    .flatMap((result) => Object.entries(result.counts))
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([key, count]) => {
      const [table = '', row = '', outcome = ''] = key.split('\t');
      return { label: `${table.padEnd(10)}${row}`, outcome, count };
    });
  const sum = (some: typeof counts): number => some.reduce((total, { count }) => total + count, 0);
  return Array.from(
    Map.groupBy(counts, ({ label }) => label),
    ([label, all]) => {
      const outcomes = Map.groupBy(
        all.filter(({ outcome }) => outcome !== ''),
        ({ outcome }) => outcome,
      );
      const detail = Array.from(outcomes, ([outcome, some]) => `${sum(some)} ${outcome}`).join('; ');
      return `${String(sum(all)).padStart(6)}  ${label}${detail && ` (${detail})`}`;
    },
  );
}
