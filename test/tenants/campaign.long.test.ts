/** Rounds of the tenant campaign, and rounds that show that it detects the faults of 0.7.0. */
import { expect, test, vi } from 'vitest';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { lacks } from '../support/needs.ts';
import { releaseCommit, releasedQuorate } from '../support/released-quorate.ts';
import { campaignSeed } from '../support/test-length.ts';
import { FLOODS, planRound, planText, type Flood } from './plan.ts';
import { runRound } from './round.ts';

vi.setConfig({ testTimeout: 600_000 });
withBundleForFile();

const ROUNDS = Number(process.env['TENANT_ROUNDS'] ?? FLOODS.length);

test(`no tenant harms or reads another in ${ROUNDS} rounds`, { timeout: ROUNDS * 120_000 }, async () => {
  const first = campaignSeed('tenants', 1);
  for (let seed = first; seed < first + ROUNDS; seed++) {
    const plan = planRound(seed);
    expect(await runRound(plan), planText(plan)).toBeUndefined();
  }
});

test('large writes in flight on three members do not overrun the store (seed 1110016)', async () => {
  expect(await runRound(planRound(1_110_016))).toBeUndefined();
});

test.skipIf(lacks(releaseCommit('0.7.0'))).for<[Flood, RegExp]>([
  ['updates', /^bystander: .*space exceeded/],
  ['watches', /^bystander: .*too many requests/],
])('on 0.7.0, a flood of %s stops another tenant', async ([flood, violation]) => {
  const plan = planRound(FLOODS.indexOf(flood), 'prefix-quota');
  expect(await runRound(plan, await releasedQuorate('0.7.0'))).toMatch(violation);
});
