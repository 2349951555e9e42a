/** A few rounds of the doctor campaign, and rounds that show that its trials detect false claims. */
import { expect, test, vi } from 'vitest';
import type { CheckName, Report } from '#tools/doctor/checks.ts';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { ETCD, lacks, need, optional } from '../support/needs.ts';
import type { ServerKind } from '../support/server-process.ts';
import { planRound, type FaultName, type Plan } from './plan.ts';
import { runRound } from './round.ts';
import { campaignSeed, IS_FULL_LENGTH } from '../support/test-length.ts';

vi.setConfig({ testTimeout: 240_000, maxConcurrency: 3 });
withBundleForFile();

function planOf(kinds: ServerKind[], faults: FaultName[]): Plan {
  const targets = new Map(faults.map((name) => [name, kinds.length - 1]));
  return { ...planRound(1), kinds, access: 'certificates', faults: targets };
}

const three = (kind: ServerKind): ServerKind[] => [kind, kind, kind];

test.concurrent.for<[ServerKind, FaultName[], RegExp[]]>([
  ['quorate', ['other-backup-key', 'cut-followers'], [/m3\] has the backup key/, /m2 and m3 are not connected/]],
  ['quorate', ['peer-certificate-of-other-ca', 'backup-key-removed'], [/new TLS connection/, /key cannot be loaded/]],
  ['etcd', ['plaintext-peer-port', 'split'], [/form different clusters/, /still has --force-new-cluster/]],
])(
  'doctor on three %s members reports the injected faults %s, and makes no false claim',
  async ([kind, faults, expected], { skip }) => {
    skip(kind === 'etcd' && lacks(ETCD));
    const { outcome, detail, findings } = await runRound(planOf(three(kind), faults), { hasLongTimeouts: true });
    expect(outcome, detail).toBe('passed');
    for (const finding of expected) expect(findings).toContainEqual(expect.stringMatching(finding));
  },
);

test.concurrent('doctor fails a sole voter whose WAL was deleted', async () => {
  const plan = planOf(['quorate'], ['wal-deleted']);
  const { outcome, detail, findings } = await runRound(plan, { hasLongTimeouts: true });
  expect(outcome, detail).toBe('passed');
  expect(findings).toContainEqual(expect.stringMatching(/^failure members \[m1\] its WAL was deleted/));
});

test.concurrent('doctor detects a split cluster although its auth token is valid on only one side', async () => {
  const plan = { ...planOf(three('quorate'), ['split']), access: 'login' } as const;
  const { outcome, detail, findings } = await runRound(plan, { hasLongTimeouts: true });
  expect(outcome, detail).toBe('passed');
  expect(findings).toContainEqual(expect.stringContaining('form different clusters'));
});

test.skipIf(lacks(ETCD, optional(need('TEST_LENGTH=full', () => IS_FULL_LENGTH))))(
  'doctor makes no false claim in three random rounds',
  { timeout: 720_000 },
  async () => {
    const first = campaignSeed('doctor');
    for (const seed of [first, first + 1, first + 2]) {
      const { outcome, detail } = await runRound(planRound(seed), { hasLongTimeouts: true });
      expect(outcome, `seed ${seed}: ${detail}`).toBe('passed');
    }
  },
);

test.concurrent('every claim of doctor about a healthy cluster is confirmed by experiment', async () => {
  const { outcome, detail, findings, trials } = await runRound(planOf(three('quorate'), []));
  expect(outcome, [detail, ...findings].join('\n')).toBe('passed');
  expect(trials).toEqual(
    expect.arrayContaining(['anonymous read', 'restore', 'takeover', 'stop and write', 'restart']),
  );
});

test.concurrent.for<[FaultName, CheckName[], RegExp]>([
  ['certificate-without-key', ['certificates', 'restart'], /ended before it was ready/],
  ['plaintext-client-port', ['authentication'], /served a key without credentials/],
])('the campaign detects a falsified doctor report that hides the fault %s', async ([fault, passed, refutation]) => {
  const findings = [{ status: 'ok', members: ['m1'], evidence: 'fine' }] as const;
  const tamper = (report: Report): Report => ({
    ...report,
    checks: report.checks.map((check) => (passed.includes(check.name) ? { ...check, findings } : check)),
  });
  const { outcome, detail } = await runRound(planOf(['quorate'], [fault]), { tamper, hasLongTimeouts: true });
  expect([outcome, detail]).toEqual(['false claim', expect.stringMatching(refutation)]);
});
