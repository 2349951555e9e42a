/** Every compliance check passes on a correct fake API server, and fails on one with the matching defect. */
import { describe, expect, it } from 'vitest';
import { CHECKS, GROUPS } from './all-checks.ts';
import type { Check, Context } from './check.ts';
import { compactionCheck } from './checks/lists.ts';
import { namespaceChecks } from './checks/objects.ts';
import { BREAKAGES } from './fake/breakages.ts';
import { FakeApiServer } from './fake/server.ts';
import { KubeClient } from './kube-client.ts';
import { runChecks } from './run-checks.ts';

/** The timeout for conditions that will hold, with a margin for slow machines. */
const TIMEOUT_MS = 20_000;
/** The timeout for conditions that a broken server never meets. */
const SHORT_TIMEOUT_MS = 700;
const EVENT_TTL_MS = 400;

async function onFake(
  compactEveryMs: number,
  body: (context: Context, fake: FakeApiServer) => Promise<void>,
): Promise<void> {
  const fake = await FakeApiServer.start({ eventTtlMs: EVENT_TTL_MS, compactEveryMs });
  const access = { server: fake.url };
  const [client, other] = [new KubeClient(access), new KubeClient(access)];
  const context: Context = {
    client,
    other,
    namespace: 'compliance',
    id: 'compliance-1',
    without: undefined,
    images: ['image:1', 'image:2'],
    timeoutMs: TIMEOUT_MS,
    compactionMs: TIMEOUT_MS,
    eventTtlMs: EVENT_TTL_MS,
    leaderLeaseMs: 2_000,
    notes: new Map(),
  };
  try {
    await body(context, fake);
  } finally {
    client.close();
    other.close();
    await fake.stop();
  }
}

it('all compliance checks pass on a correct fake API server', { timeout: 300_000 }, async () => {
  // Long enough that no list is compacted midway on a slow machine.
  await onFake(5_000, async (context) => {
    const results = await runChecks(CHECKS, context);
    expect(results.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
    expect(results).toHaveLength(GROUPS.flat().length);
  });
});

it('every compliance check has a broken fake server that tests it', () => {
  expect(BREAKAGES.map(([check]) => check).sort()).toEqual(CHECKS.map(({ name }) => name).sort());
});

/** The prerequisites of a check: the namespace, and the earlier checks of its group. */
function before(name: string): { earlier: Check[]; check: Check } {
  const group = GROUPS.find((checks) => checks.some((check) => check.name === name)) ?? [];
  const index = group.findIndex((check) => check.name === name);
  const check = group[index];
  if (check === undefined) throw new Error(`no check ${name}`);
  const isAboutNamespaces = namespaceChecks.some((other) => other.name === name);
  return { earlier: [...(isAboutNamespaces ? [] : namespaceChecks), ...group.slice(0, index)], check };
}

// These tests mostly wait for timeouts, so they run concurrently.
describe.concurrent('on a broken fake API server', () => {
  it.each(BREAKAGES)('the compliance check "%s" fails when %s', { timeout: 120_000 }, async (name, _what, breakIt) => {
    const { earlier, check } = before(name);
    await onFake(check === compactionCheck ? 300 : 600_000, async (context, fake) => {
      for (const { outcome, reason } of await runChecks(earlier, context)) expect(outcome, reason).toBe('passed');
      fake.breakWith(breakIt);
      const [result] = await runChecks([check], { ...context, timeoutMs: SHORT_TIMEOUT_MS });
      expect(result).toMatchObject({ check: name, outcome: 'failed' });
      expect(result?.reason).not.toMatch(/is not a function|Cannot read|undefined \(/);
    });
  });
});
