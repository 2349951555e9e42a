/** A child process with a planted bug in its source. It runs plans until one fails, and reports to its parent. */
import { enableCompileCache, registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { BACKUP_MUTATIONS } from './backup-mutations.ts';
import type { PlanName } from './plan-file.ts';
import { mutated, SOURCE_MUTATIONS } from './source-mutations.ts';

/** The planted bug to load, and the plans to run. */
export interface MutantOrder {
  readonly name: string;
  readonly plans: readonly PlanName[];
}

/** The first plan that fails, if one does. */
export interface MutantReport {
  readonly plan: PlanName | undefined;
  readonly message: string;
}

/** A mutant sends `passed` after each plan without a violation, and its report last. */
export type MutantMessage = 'passed' | MutantReport;

// Most of a mutant's time goes into loading the sources. The cache is keyed by their content.
enableCompileCache();

process.once('message', (order) => {
  void run(order as MutantOrder).then((report) => process.send?.(report));
});

async function run({ name, plans }: MutantOrder): Promise<MutantReport> {
  const mutation = [...SOURCE_MUTATIONS, ...BACKUP_MUTATIONS].find((one) => one.name === name);
  if (mutation === undefined) throw new Error(`no mutation "${name}"`);
  const untouched = new Set(mutation.edits.map(({ file }) => file));
  registerHooks({
    load: (url, context, nextLoad) => {
      const loaded = nextLoad(url, context);
      if (!url.startsWith('file:') || loaded.source === undefined) return loaded;
      const path = fileURLToPath(url);
      const edited = mutation.edits.find(({ file }) => path.endsWith(`/${file}`));
      if (edited === undefined) return loaded;
      untouched.delete(edited.file);
      return { ...loaded, source: mutated(mutation, path, Buffer.from(loaded.source as Uint8Array).toString()) };
    },
  });
  const { planOf } = await import('./plan-file.ts');
  const { runPlan } = await import('./run.ts');
  if (untouched.size > 0) throw new Error(`mutation "${name}" was not applied to ${[...untouched].join(', ')}`);
  Error.stackTraceLimit = 0;
  for (const plan of plans) {
    const { violation } = await runPlan(planOf(plan));
    if (violation !== undefined) return { plan, message: violation.message };
    process.send?.('passed' satisfies MutantMessage);
  }
  return { plan: undefined, message: '' };
}
