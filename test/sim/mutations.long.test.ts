import { afterAll, describe, expect, test } from 'vitest';
import { must } from '#core/base/assert.ts';
import { IS_FULL_LENGTH } from '../support/test-length.ts';
import { foundBy, planOf } from './found-by.ts';
import { ALL_MUTATIONS, type Detection, MutantRunner } from './mutant-runner.ts';
import { shrink } from './shrink.ts';

const NAMES = ALL_MUTATIONS.map(({ name }) => name);
const OPTIONS = { timeout: 600_000 };
const runner = new MutantRunner();

afterAll(() => runner.close());

async function detect(name: string): Promise<Detection> {
  const source = foundBy()[name];
  const detection = source === undefined ? undefined : await runner.detect(name, planOf(source));
  expect(detection, `no stored plan finds the bug; run: npm run sim -- --mutations --only "${name}"`).toBeDefined();
  return must(detection, 'detection');
}

function ruleOf(violation: string | undefined): string | undefined {
  return violation?.split(':')[0];
}

test('found-by.json names exactly the planted bugs', () => {
  expect(Object.keys(foundBy()).toSorted()).toEqual(NAMES.toSorted());
});

describe('the simulator detects the planted bug', () => {
  test.each(NAMES)('%s', OPTIONS, async (name) => {
    const { plan } = await detect(name);
    if (!IS_FULL_LENGTH) return;
    expect(await runner.run(undefined, plan), 'the same run without the bug').toBeUndefined();
  });
});

test('a planted bug does not affect later runs in its process', OPTIONS, async () => {
  const { plan } = await detect('a vote is sent before it is durable');
  expect(await runner.run(undefined, plan)).toBeUndefined();
  expect(await runner.run('a long commit counts as a hung disk', plan)).toBeUndefined();
});

describe('plan shrinking', () => {
  test('reduces a failing plan to the few operations that its violation needs', OPTIONS, async () => {
    const name = 'leases expire 1.5 s early';
    const { plan, violation } = await detect(name);
    const small = await shrink(
      plan,
      async (candidate) => ruleOf(await runner.run(name, candidate)) === ruleOf(violation),
    );
    const operations = small.clients.flatMap((client) => client.operations);
    expect(operations.length).toBeLessThanOrEqual(2);
    expect(operations.some(({ kind }) => kind === 'grant' || kind === 'lock')).toBe(true);
    expect(small.faults).toEqual([]);
  });
});
