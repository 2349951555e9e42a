/** `npm run model-check`; see README.md. Exits with 1 unless every chosen scope is exhausted without a violation. */
import { parseArgs } from 'node:util';
import { registerLoader } from './loader.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';
import { SCOPES } from './scopes.ts';
import type { Result } from './search.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    bug: { type: 'string' },
    'states-max': { type: 'string', default: '20000000' },
    samples: { type: 'string', default: '100' },
  },
});

const bug = values.bug === undefined ? undefined : named(PLANTED_BUGS, values.bug);
const names = positionals.length > 0 ? positionals : bug && Object.keys(bug.violations);
const scopes =
  names?.map((name) => named(SCOPES, name)) ?? SCOPES.filter(({ isSlow }) => !(values.quick && isSlow === true));
registerLoader(bug);
const { search } = await import('./search.ts');

for (const scope of scopes) {
  const before = process.cpuUsage();
  const result = search(scope, { statesMax: Number(values['states-max']), samples: Number(values.samples) });
  const { user, system } = process.cpuUsage(before);
  const { states, machineStates, healed, violation } = result;
  const verdict = verdictOf(result);
  console.log(
    `${scope.name}: ${verdict}; ${states} states of ${machineStates} machine states; ` +
      `healed samples: ${healed.serves} serve, ${healed.waits} wait; ${((user + system) / 1e6).toFixed(1)} s of CPU`,
  );
  if (violation !== undefined)
    console.log(`  prefix: ${scope.prefix ?? 'none'}\n  trace: ${violation.trace.join('; ')}`);
  if (verdict !== 'exhausted') process.exitCode = 1;
}

function verdictOf({ violation, isExhausted, unused }: Result): string {
  if (violation !== undefined) return `VIOLATION: ${violation.message}`;
  if (!isExhausted) return 'NOT EXHAUSTED';
  return unused.length > 0 ? `UNUSED BUDGETS: ${unused.join(', ')}` : 'exhausted';
}

function named<T extends { readonly name: string }>(all: readonly T[], name: string): T {
  const found = all.find((each) => each.name === name);
  if (found === undefined)
    throw new Error(`unknown name "${name}": use one of ${all.map((each) => each.name).join(', ')}`);
  return found;
}
