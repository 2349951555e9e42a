import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ETCD, lacks, need, optional } from '../support/needs.ts';
import { withBundle } from '../support/quorate-process.ts';
import type { Operation } from './operation.ts';
import { caseText, generate, type Pair, replay, shrinkFailure } from './session.ts';
import { targetKinds } from '../support/target.ts';
import { campaignSeed } from '../support/test-length.ts';

/** SEED and OPS select a different run. */
const SEED = campaignSeed('differential', 1);
const OPS = Number(process.env['OPS'] ?? 2_000);
const REGRESSIONS = join(import.meta.dirname, 'regressions');

const ROOT = join(import.meta.dirname, '../..');
const SLICED_QUORATE = [
  process.execPath,
  `--import=${join(ROOT, 'test/support/sliced-writes.ts')}`,
  join(ROOT, 'src/entry/main.ts'),
];

/** Fails with a shrunk case at the first difference. Otherwise resolves to the number of compared operations. */
async function expectNoDifference(pair: Pair, count: number, restarts: boolean): Promise<number> {
  expect(count, 'OPS').toBeGreaterThan(0);
  let compared = 0;
  const failure = await generate({ pair, seed: SEED, count, restarts, onProgress: (done) => void (compared = done) });
  if (!failure) return compared;
  const small = await shrinkFailure(pair, failure, 60_000);
  return expect.fail(`seed ${SEED}: ${small.error.message}\n${caseText(`seed ${SEED}`, small.operations)}`);
}

describe.skipIf(lacks(ETCD))('the same random operations', () => {
  it.skipIf(lacks(optional(need('TARGET=both', () => targetKinds().includes('etcd')))))(
    'give the same results on two etcd servers, so the comparison has no false positives',
    { timeout: 120_000 },
    async () => {
      const count = Math.min(OPS, 500);
      expect(await expectNoDifference(['etcd', 'etcd'], count, false)).toBe(count);
    },
  );

  it('give the same results on etcd and quorate', { timeout: 600_000 + 50 * OPS }, async () => {
    expect(await withBundle(() => expectNoDifference(['etcd', 'quorate'], OPS, true))).toBe(OPS);
  });

  it('give the same results when quorate applies each write in several time slices', { timeout: 600_000 }, async () => {
    const before = process.env['QUORATE_COMMAND'];
    process.env['QUORATE_COMMAND'] = JSON.stringify(SLICED_QUORATE);
    try {
      const count = Math.min(OPS, 10_000);
      expect(await expectNoDifference(['etcd', 'quorate'], count, false)).toBe(count);
    } finally {
      if (before === undefined) delete process.env['QUORATE_COMMAND'];
      else process.env['QUORATE_COMMAND'] = before;
    }
  });

  for (const file of readdirSync(REGRESSIONS).filter((name) => name.endsWith('.json'))) {
    it(`give the same results on etcd and quorate in the stored regression ${file}`, async () => {
      const { operations } = JSON.parse(readFileSync(join(REGRESSIONS, file), 'utf8')) as { operations: Operation[] };
      expect(operations.length).toBeGreaterThan(0);
      expect((await replay(['etcd', 'quorate'], operations))?.error.message).toBeUndefined();
    });
  }
});
