/** Runs plans with planted bugs in one child process, one at a time. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { BACKUP_MUTATIONS } from './backup-mutations.ts';
import type { MutantOrder, MutantReport } from './mutant.ts';
import { type Mutation, MUTATIONS } from './mutations.ts';
import type { Plan } from './plan.ts';
import { type SourceMutation, SOURCE_MUTATIONS } from './source-mutations.ts';

export const ALL_MUTATIONS: readonly (Mutation | SourceMutation)[] = [
  ...MUTATIONS,
  ...SOURCE_MUTATIONS,
  ...BACKUP_MUTATIONS,
];

/** A plan that finds its bug under a quarter of all schedules misses it under this many with a probability of 0.01%. */
const SCHEDULES_MAX = 32;
/** Some planted bugs cause an endless loop in which virtual time does not advance. */
const PLAN_TIMEOUT_MS = 120_000;

export interface Detection {
  /** With the schedule that found the bug. */
  readonly plan: Plan;
  readonly violation: string;
}

export class MutantRunner {
  #child: ChildProcess | undefined;

  /** Resolves with the violation, if there is one. Without a name, it runs the unchanged code. */
  run(name: string | undefined, plan: Plan): Promise<string | undefined> {
    const execArgv = ['--disable-warning=ExperimentalWarning'];
    const child = (this.#child ??= fork(join(import.meta.dirname, 'mutant.ts'), { execArgv }));
    return new Promise((resolve, reject) => {
      const watchdog = setTimeout(() => child.kill('SIGKILL'), PLAN_TIMEOUT_MS);
      const onExit = (code: number | null, signal: string | null): void => {
        clearTimeout(watchdog);
        this.#child = undefined;
        reject(new Error(`the process with "${name}" ended with ${signal ?? code} in a plan of seed ${plan.seed}`));
      };
      child.once('exit', onExit);
      child.once('message', ({ violation }: MutantReport) => {
        clearTimeout(watchdog);
        child.off('exit', onExit);
        resolve(violation);
      });
      child.send({ name, plan } satisfies MutantOrder);
    });
  }

  /** Runs the plan under one schedule after another, until it finds the bug. */
  async detect(name: string, original: Plan): Promise<Detection | undefined> {
    for (let schedule = 0; schedule < SCHEDULES_MAX; schedule++) {
      const plan = { ...original, schedule };
      const violation = await this.run(name, plan);
      if (violation !== undefined) return { plan, violation };
    }
    return undefined;
  }

  close(): void {
    this.#child?.disconnect();
    this.#child = undefined;
  }
}
