/** Runs Kubernetes' unmodified e2e.test. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { run } from '../../kind/support/commands.ts';
import type { Options } from './options.ts';
import type { Outcome } from './results.ts';

const CONFORMANCE = String.raw`\[Conformance\]`;

/** An entry of Ginkgo's JSON report. */
export interface Spec {
  readonly ContainerHierarchyTexts: readonly string[] | null;
  readonly LeafNodeText: string;
  readonly LeafNodeType: string;
  readonly State: string;
  readonly NumAttempts: number;
}

function nameOf({ ContainerHierarchyTexts, LeafNodeText }: Spec): string {
  return [...(ContainerHierarchyTexts ?? []), LeafNodeText].join(' ');
}

/** undefined if the test has not run to its end. Ginkgo also calls those skipped that it has not begun. */
export function outcomeOf({ State, NumAttempts }: Pick<Spec, 'State' | 'NumAttempts'>): Outcome | undefined {
  if (State === 'passed') return 'passed';
  if (State === 'interrupted' || NumAttempts === 0) return undefined;
  return State === 'skipped' ? 'skipped' : 'failed';
}

/** Resolves to the report that `body` has Ginkgo write to `path`. */
async function withReport(body: (path: string) => Promise<unknown>): Promise<Spec[] | undefined> {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-conformance-'));
  const path = join(dir, 'report.json');
  try {
    await body(path);
    if (!existsSync(path)) return undefined;
    return (JSON.parse(readFileSync(path, 'utf8')) as { SpecReports: Spec[] | null }[])[0]?.SpecReports ?? undefined;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

export async function listTests(e2e: string): Promise<string[]> {
  const specs = await withReport((path) =>
    run(e2e, ['--ginkgo.dry-run', `--ginkgo.focus=${CONFORMANCE}`, `--ginkgo.json-report=${path}`]),
  );
  return (specs ?? [])
    .filter(({ LeafNodeType, State }) => LeafNodeType === 'It' && State === 'passed')
    .map(nameOf)
    .sort();
}

export interface TestRun {
  readonly names: readonly string[];
  readonly kubeconfig: string;
  /** Keeps the JUnit file apart from those of earlier runs. */
  readonly reportPrefix: string;
  readonly signal: AbortSignal;
  /** Called as each test ends. */
  readonly onProgress: (hasPassed: boolean) => void;
  /** Called after the last test. */
  readonly onResult: (name: string, outcome: Outcome) => void;
}

/** Appends to e2e.log. Rejects if the suite fails outside its tests. */
export async function runTests(options: Options, testRun: TestRun): Promise<void> {
  const { names, signal, onResult } = testRun;
  const specs = await withReport((path) => execute(options, testRun, path));
  for (const spec of specs ?? []) {
    const outcome = outcomeOf(spec);
    if (outcome !== undefined && names.includes(nameOf(spec))) onResult(nameOf(spec), outcome);
  }
  const isBroken = specs?.some(({ LeafNodeType, State }) => LeafNodeType !== 'It' && State !== 'passed') ?? true;
  if (isBroken && !signal.aborted) throw new Error('the suite has failed outside its tests: see e2e.log');
}

async function execute({ e2e, ginkgo, parallel, out }: Options, testRun: TestRun, report: string): Promise<void> {
  const { names, kubeconfig, reportPrefix, signal } = testRun;
  if (signal.aborted) return;
  // Ginkgo matches the suite's name, followed by the test's.
  const focus = `^Kubernetes e2e suite (${names.map((name) => name.replaceAll(/[\\^$.*+?()[\]{}|]/g, String.raw`\$&`)).join('|')})$`;
  const ofGinkgo = ['no-color', 'v', 'silence-skips', 'timeout=24h', `json-report=${report}`, `focus=${focus}`];
  const own = [
    `--kubeconfig=${kubeconfig}`,
    `--report-dir=${out}`,
    `--report-prefix=${reportPrefix}`,
    '--disable-log-dump',
  ];
  const args =
    ginkgo === undefined
      ? [...ofGinkgo.map((flag) => `--ginkgo.${flag}`), ...own]
      : [`--procs=${parallel}`, '--output-dir=/', ...ofGinkgo.map((flag) => `--${flag}`), e2e, '--', ...own];
  const log = openSync(join(out, 'e2e.log'), 'a');
  // In a group of its own, it gets Ctrl-C only once. A second signal would skip its clean-up and its reports.
  const child = spawn(ginkgo ?? e2e, args, { stdio: ['ignore', 'pipe', log], detached: true });
  // e2e.test 1.37 posts no results to --progress-report-url, so this reads Ginkgo's output.
  createInterface(child.stdout!).on('line', (line) => {
    writeSync(log, `${line}\n`);
    if (/^[•S] \[/.test(line)) testRun.onProgress(/^• \[\d/.test(line));
  });
  const interrupt = (): void => void process.kill(-child.pid!, 'SIGINT');
  signal.addEventListener('abort', interrupt);
  child.on('exit', () => {
    signal.removeEventListener('abort', interrupt);
    // A process that a test has left behind may hold the pipe.
    setTimeout(() => child.stdout!.destroy(), 5000).unref();
  });
  await once(child, 'close').finally(() => closeSync(log));
}
