/** Measures how quickly the simulator finds each planted bug. */
import { fork } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BACKUP_MUTATIONS } from './backup-mutations.ts';
import type { MutantMessage, MutantOrder, MutantReport } from './mutant.ts';
import { type Mutation, MUTATIONS } from './mutations.ts';
import { type PlanName, planOf } from './plan-file.ts';
import { runPlan } from './run.ts';
import { type SourceMutation, SOURCE_MUTATIONS } from './source-mutations.ts';

/** Maps each planted bug to the plan to try first. */
const FOUND_BY = join(import.meta.dirname, 'found-by.json');

/**
 * Some planted bugs cause an endless loop in which virtual time does not advance. The limit is per plan, so that the
 * machine's speed does not decide how many plans are tried.
 */
const PLAN_TIMEOUT_MS = 120_000;

export type AnyMutation = Mutation | SourceMutation;

export const ALL_MUTATIONS: readonly AnyMutation[] = [...MUTATIONS, ...SOURCE_MUTATIONS, ...BACKUP_MUTATIONS];

export function foundBy(): Record<string, PlanName> {
  return JSON.parse(readFileSync(FOUND_BY, 'utf8')) as Record<string, PlanName>;
}

/** Runs plans until one fails. */
export function findMutation(mutation: AnyMutation, plans: readonly PlanName[]): Promise<MutantReport> {
  return 'edits' in mutation ? findInSource({ name: mutation.name, plans }) : findHere(mutation, plans);
}

async function findHere(mutation: Mutation, plans: readonly PlanName[]): Promise<MutantReport> {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    for (const plan of plans) {
      const { violation } = await runPlan(planOf(plan), { mutation });
      if (violation !== undefined) return { plan, message: violation.message };
    }
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
  return { plan: undefined, message: '' };
}

function findInSource(order: MutantOrder): Promise<MutantReport> {
  return new Promise((resolve, reject) => {
    const mutant = fork(join(import.meta.dirname, 'mutant.ts'), { execArgv: [] });
    let passed = 0;
    const watchdog = setTimeout(() => mutant.kill('SIGKILL'), PLAN_TIMEOUT_MS);
    mutant.on('message', (message: MutantMessage) => {
      if (message === 'passed') {
        passed++;
        watchdog.refresh();
        return;
      }
      resolve(message);
      mutant.disconnect();
    });
    mutant.once('exit', (code, signal) => {
      clearTimeout(watchdog);
      reject(new Error(`the process with "${order.name}" ended with ${signal ?? code} in plan ${order.plans[passed]}`));
    });
    mutant.send(order);
  });
}

/**
 * Searches for each planted bug whose name contains `only`, and records the plan that finds it. Returns the number of
 * bugs not found.
 */
export async function findMutations(from: number, runs: number, only: string): Promise<number> {
  let missed = 0;
  const found = foundBy();
  const seeds = Array.from({ length: runs }, (_, at) => from + at);
  for (const mutation of ALL_MUTATIONS.filter(({ name }) => name.includes(only))) {
    const before = found[mutation.name];
    const { plan, message } = await findMutation(mutation, before === undefined ? seeds : [before, ...seeds]);
    if (plan === undefined) missed++;
    else found[mutation.name] = plan;
    const text = plan === undefined ? `NOT FOUND in ${runs} runs` : `found by ${plan}: ${brief(message)}`;
    console.log(`${mutation.name}: ${text}`);
    writeFileSync(FOUND_BY, `${JSON.stringify(found, null, 2)}\n`);
  }
  return missed;
}

function brief(message: string): string {
  return (message.split('\n')[0] ?? '').slice(0, 140);
}
