/** A child process that runs the plans that its parent sends, each with a planted bug. */
import { enableCompileCache } from 'node:module';
import { MutantLoader } from './mutant-loader.ts';
import type { Plan } from './plan.ts';

export interface MutantOrder {
  /** The planted bug, or undefined for the unchanged code. */
  readonly name: string | undefined;
  readonly plan: Plan;
}

export interface MutantReport {
  readonly violation: string | undefined;
}

enableCompileCache();
const loader = new MutantLoader();

process.on('message', (order) => {
  void run(order as MutantOrder).then((report) => process.send?.(report));
});

async function run({ name, plan }: MutantOrder): Promise<MutantReport> {
  const { ALL_MUTATIONS } = await import('./mutant-runner.ts');
  const mutation = ALL_MUTATIONS.find((one) => one.name === name);
  if (mutation === undefined && name !== undefined) throw new Error(`no mutation "${name}"`);
  const isInSource = mutation !== undefined && 'edits' in mutation;
  const { runPlan } = await loader.load(isInSource ? mutation : undefined);
  Error.stackTraceLimit = 0;
  const { violation } = await runPlan(plan, isInSource ? {} : { mutation });
  return { violation: violation?.message };
}
