/** A few short rounds of the fault type `cluster`. */
import { describe, expect, test } from 'vitest';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { runCampaign } from './campaign.ts';
import { checkCompactions } from './checks/compactions.ts';
import { faultNamed } from './faults/all.ts';
import { namespacesMissing } from './network/namespaces.ts';
import type { History } from './history.ts';
import { planRound } from './plan.ts';
import { ClusterFaults, type ClusterFaultOptions, type RoundReport } from './round.ts';
import { lacks } from '../support/needs.ts';
import { campaignSeed } from '../support/test-length.ts';

const SEED = campaignSeed('cluster rounds', 1);
const DEFAULTS = { kind: 'quorate', members: 3, network: 'proxy', heartbeatMs: 100, electionMs: 1000 } as const;

withBundleForFile();

/** Injects each of the named faults once. */
async function run(round: number, only: string[], options: Partial<ClusterFaultOptions> = {}): Promise<RoundReport> {
  const faults = new ClusterFaults({ ...DEFAULTS, only, steps: only.length, ...options });
  expect(await runCampaign(faults, { seed: SEED, firstRound: round, rounds: 1, print: console.info })).toEqual([]);
  return faults.reports[0] as RoundReport;
}

function expectWork({ ok, checked }: RoundReport): void {
  expect(ok).toBeGreaterThan(50);
  for (const what of ['effects', 'operations', 'events']) expect(checked[what], what).toBeGreaterThan(10);
}

test('the same seed gives the same fault plan, and every fault occurs before any repeats', () => {
  const faults = ['kill', 'pause', 'isolate', 'delay', 'loss', 'cuts'].map(faultNamed);
  const plans = [1, 2, 3].map((round) => planRound(7, round, faults, 2));
  expect([1, 2, 3].map((round) => planRound(7, round, faults, 2))).toEqual(plans);
  const dealt = plans.flatMap(({ steps }) => steps.map(({ fault }) => fault));
  expect(dealt.toSorted()).toEqual(faults.map(({ name }) => name).toSorted());
});

describe('a three-member cluster stays linearizable and recovers', { timeout: 240_000 }, () => {
  test('after a killed member and one-way link failures, with large values', async () => {
    expectWork(await run(1, ['kill', 'one-way'], { valueBytesMax: 100_000 }));
  });

  test('after a member is replaced while a client compacts', async () => {
    const isEnough = (history: History): boolean => history.compactions.length > 2 && checkCompactions(history) > 10;
    expectWork(await run(2, ['replace-member'], { isEnough }));
  });

  test('after a member is re-added at the same address, with peer TLS behind proxies', async () => {
    expectWork(await run(1, ['readd-member'], { peerTls: true }));
  });

  test('after leadership transfers among distant members, whose followers commit', async () => {
    const report = await run(4, ['hand-over'], { roundTripMs: 100 });
    expectWork(report);
    expect(report.checked['announcements']).toBeGreaterThan(0);
  });

  test.skipIf(lacks(namespacesMissing))('after a partition made with network namespaces', async () => {
    expectWork(await run(3, ['isolate'], { network: 'namespaces' }));
  });
});
