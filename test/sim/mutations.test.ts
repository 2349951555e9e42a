import { describe, expect, test } from 'vitest';
import { BACKGROUND_SEED_MIN } from './background-work.ts';
import { ALL_MUTATIONS, findMutation, foundBy } from './find-mutations.ts';
import { type Mutation, MUTATIONS } from './mutations.ts';
import { planOf } from './plan-file.ts';
import { runPlan } from './run.ts';
import { shrink } from './shrink.ts';

/** A planted bug that takes more seeds than this counts as not found. */
const SEEDS_MAX = 300;
/** Enough for all of those seeds on a slow, loaded machine. */
const SEARCH_TIMEOUT_MS = 20 * 60_000;

describe('the simulator detects the planted bug', () => {
  test.each(ALL_MUTATIONS.map((mutation) => [mutation.name, mutation] as const))(
    '%s',
    { timeout: SEARCH_TIMEOUT_MS },
    async (name, mutation) => {
      const first = foundBy()[name] ?? 1;
      // Some bugs are in code that only the plans of higher seeds use.
      const from = typeof first === 'number' && first >= BACKGROUND_SEED_MIN ? BACKGROUND_SEED_MIN : 1;
      const plans = [first, ...Array.from({ length: SEEDS_MAX }, (_, at) => from + at)];
      const { plan } = await findMutation(mutation, plans);
      expect(plan).toBeDefined();
      if (plan !== first) console.log(`plan ${first} no longer finds "${name}"; run: npm run sim -- --mutations`);
    },
  );
});

describe('plan shrinking', () => {
  test('reduces a failing plan to the few operations that its violation needs', { timeout: 60_000 }, async () => {
    const mutation = MUTATIONS.find(({ name }) => name === 'leases expire 1.5 s early') as Mutation;
    const { plan, message } = await findMutation(mutation, [1, 2, 3, 4, 5, 6, 7, 8]);
    const rule = message.slice(0, message.indexOf(':'));
    const small = await shrink(planOf(plan ?? 0), async (candidate) => {
      const { violation } = await runPlan(candidate, { mutation });
      return violation?.rule === rule;
    });
    const operations = small.clients.flatMap((client) => client.operations);
    expect(operations.length).toBeLessThanOrEqual(2);
    expect(operations.some(({ kind }) => kind === 'grant' || kind === 'lock')).toBe(true);
    expect(small.faults).toEqual([]);
  });
});
