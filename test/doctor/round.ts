/** One round: starts a cluster, injects the faults, runs doctor, and tests its claims. */
import { messageOf } from '#core/base/thrown.ts';
import type { Report } from '#tools/doctor/checks.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import { Cluster, type Member } from './cluster.ts';
import { injectFaults, type Injected } from './faults.ts';
import type { Plan } from './plan.ts';
import { run } from './run.ts';
import { FalseClaim, Trials } from './trials.ts';

/** A busy machine must not make a healthy member look unreachable. */
const LONG_TIMEOUTS = ['--dial-timeout=20s', '--command-timeout=30s'];
/** Doctor waits these out for a broken member. If they expire on a sound one, it only claims less. */
const SHORT_TIMEOUTS = ['--dial-timeout=2s', '--command-timeout=3s'];
const HEALTHY_ATTEMPTS = 3;

export interface RoundOptions {
  /** The command that runs `doctor`. Default: the present quorate. */
  readonly doctor?: readonly string[] | undefined;
  /** For faults that leave every member responding, if the round must yield certain findings. */
  readonly hasLongTimeouts?: boolean;
  /** Alters the report before its claims are tested, to test the trials themselves. */
  readonly tamper?: (report: Report) => Report;
}

export interface RoundResult {
  /** `error`: the round could not be carried out. */
  readonly outcome: 'passed' | 'false claim' | 'false alarm' | 'error';
  readonly detail: string;
  readonly trials: readonly string[];
  /** Doctor's findings with severity `note` or higher. */
  readonly findings: readonly string[];
}

interface Examination {
  readonly exitCode: number;
  readonly report: Report;
}

export async function runRound(plan: Plan, options: RoundOptions = {}): Promise<RoundResult> {
  const cluster = new Cluster(plan);
  let findings: string[] = [];
  let trials: Trials | undefined;
  const result = (outcome: RoundResult['outcome'], detail: string): RoundResult => ({
    outcome,
    detail,
    findings,
    trials: trials?.made ?? [],
  });
  try {
    await cluster.start();
    const injected = await injectFaults(cluster);
    const isHealthy = plan.faults.size === 0;
    const { exitCode, report } = await (isHealthy ? examineHealthy : examine)(cluster, injected, options);
    findings = findingsOf(report);
    if (isHealthy && exitCode !== 0) return result('false alarm', `exit status ${exitCode} on a healthy cluster`);
    trials = new Trials(cluster, options.tamper?.(report) ?? report, injected);
    await trials.run();
    return result('passed', `exit status ${exitCode}`);
  } catch (error) {
    const cause = error instanceof Error && error.cause !== undefined ? ` (${messageOf(error.cause)})` : '';
    return error instanceof FalseClaim
      ? result('false claim', error.message)
      : result('error', messageOf(error) + cause);
  } finally {
    await cluster.stop();
  }
}

async function examine(
  cluster: Cluster,
  { hanging }: Injected,
  { doctor, hasLongTimeouts }: RoundOptions,
): Promise<Examination> {
  const { seed, faults, kinds } = cluster.plan;
  const { file, args } = quorateCommand();
  const responding = cluster.running.filter((member) => !hanging.includes(member));
  // One endpoint must be enough. That of a member that was split off would show a sound cluster of one.
  const candidates = responding.filter((member) => member !== cluster.members[faults.get('split') ?? -1]);
  const endpoint = candidates[seed % candidates.length];
  const endpoints = endpoint === undefined || seed % 3 === 0 ? cluster.members : [endpoint];
  const skipped = [
    // The proxies accept only members.
    ...(cluster.network.kind === 'open' ? [] : ['peer-certificates']),
    // The etcd of the tests may be too old for quorate's peers, which is a true warning.
    ...(new Set(kinds).size > 1 ? ['versions'] : []),
  ];
  const { exitCode, out, error } = await run([
    ...(doctor ?? [file, ...args]),
    'doctor',
    `--endpoints=${endpoints.map(({ server }) => server.clientUrl).join()}`,
    `--skip=${skipped.join()}`,
    '--write-out=json',
    ...cluster.clientFlags,
    ...(faults.size === 0 || hasLongTimeouts === true ? LONG_TIMEOUTS : SHORT_TIMEOUTS),
  ]);
  if (out === '') throw new Error(`doctor printed no report, and exited with ${exitCode}: ${error}`);
  return { exitCode, report: JSON.parse(out) as Report };
}

/** A stalled machine may cause an election. The cluster was then not healthy, and is examined again. */
async function examineHealthy(cluster: Cluster, injected: Injected, options: RoundOptions): Promise<Examination> {
  const first = cluster.members[0] as Member;
  const term = async (): Promise<bigint> => (await cluster.call(first, (client) => client.status())).raftTerm;
  for (let attempt = 1; ; attempt++) {
    await cluster.lead(first);
    const before = await term();
    const examination = await examine(cluster, injected, options);
    if (examination.exitCode === 0 || attempt === HEALTHY_ATTEMPTS || (await term()) === before) return examination;
  }
}

function findingsOf({ checks }: Report): string[] {
  return checks.flatMap(({ name, findings }) =>
    findings
      .filter(({ status }) => status !== 'ok' && status !== 'not-applicable')
      .map(({ status, members, evidence }) => `${status} ${name} [${members.join()}] ${evidence}`),
  );
}
