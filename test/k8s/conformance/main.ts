/** `npm run conformance`: Kubernetes' own conformance tests on Kind (docs/internals/compliance.md). */
import { messageOf } from '#core/base/thrown.ts';
import { run } from '../../kind/support/commands.ts';
import { killInTurn } from '../../kind/support/kills.ts';
import { Cluster } from './cluster.ts';
import { listTests, runTests } from './e2e.ts';
import { type Options, parseOptions, USAGE, UsageError } from './options.ts';
import { Results, type Run } from './results.ts';

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interruption.abort());
interruption.signal.addEventListener('abort', () => say('interrupted; the running tests clean up first'));

function say(text: string): void {
  console.log(`${(process.uptime() / 60).toFixed(1).padStart(5)} min  ${text}`);
}

async function main(options: Options): Promise<boolean> {
  const { e2e, focus, part, parts, target, killEverySeconds = 0 } = options;
  const setUp = {
    target,
    e2eVersion: await run(e2e, ['--version']),
    hasSubstitutes: options.substitutes !== undefined,
    killEverySeconds,
  };
  const results = new Results(options.out, setUp, options.resumes);
  const names = (await listTests(e2e)).filter((name) => focus.test(name)).filter((_, at) => at % parts === part - 1);
  if (names.length === 0) throw new UsageError('no conformance test is in this --focus and --part');
  const missing = names.filter((name) => results.outcomeOf(name) === undefined);
  if (missing.length > 0) {
    const cluster = new Cluster(options);
    try {
      say(`creating the cluster ${cluster.name}; its kubeconfig is ${cluster.kubeconfig}`);
      await cluster.create();
      say(`running ${missing.length} tests; the log is ${options.out}/e2e.log`);
      await test(options, cluster, results, missing);
    } finally {
      if (options.keeps) say(`to remove the cluster: scripts/kind-down --name ${cluster.name}`);
      else await cluster.remove().catch((error: unknown) => say(messageOf(error)));
    }
  }
  const { lines, hasPassed } = results.summary(names);
  console.log(`\n${lines.join('\n')}`);
  return hasPassed;
}

async function test(options: Options, cluster: Cluster, results: Results, names: readonly string[]): Promise<void> {
  const current: Run = { image: await cluster.imageId(), kills: 0, problems: [] };
  const number = results.runs.push(current);
  const noteProblem = (error: unknown): void => void current.problems.push(messageOf(error));
  let [passed, others] = [0, 0];
  const onProgress = (hasPassed: boolean): void => {
    if (hasPassed) passed++;
    else others++;
    say(`${passed + others} of ${names.length} tests have ended; ${passed} passed`);
  };
  const { killEverySeconds } = options;
  const ended = new AbortController();
  const killing =
    killEverySeconds === undefined
      ? undefined
      : killInTurn(cluster.members, 1000 * killEverySeconds, ended.signal).catch(noteProblem);
  const reportPrefix = number === 1 ? '' : `run${number}_`;
  await runTests(options, {
    names,
    kubeconfig: cluster.kubeconfig,
    reportPrefix,
    signal: interruption.signal,
    onProgress,
    onResult: (name, outcome) => results.add(name, outcome),
  }).catch(noteProblem);
  ended.abort();
  current.kills = (await killing) ?? 0;
  if (killing !== undefined && current.kills === 0) noteProblem('no member was killed: lower --kill-every');
  await cluster.compareHashes().then((evidence) => (current.equalHashes = evidence), noteProblem);
  results.save();
}

let options: Options | undefined;
try {
  if (process.argv.includes('--help')) console.log(USAGE);
  else process.exitCode = (await main((options = parseOptions(process.argv.slice(2), process.env)))) ? 0 : 1;
} catch (error) {
  console.error(options === undefined ? `${messageOf(error)}\n${USAGE}` : messageOf(error));
  process.exitCode = options === undefined || error instanceof UsageError ? 2 : 1;
}
