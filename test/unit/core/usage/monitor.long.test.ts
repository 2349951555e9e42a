/** The monitor with the real limits, on a store in memory. */
import { describe, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { keyOfText, keyText } from '#core/base/key-text.ts';
import { collectUsageMetrics } from '#member/wiring/metrics/usage-metrics.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { runToEnd } from '#core/ports/job.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { DEFAULT_QUERY, type UsageQuery, type UsageReport } from '#core/ports/usage-report.ts';
import { usageText } from '#tools/cli/data/usage-text.ts';
import { JobRunner } from '#server/job-runner.ts';
import { UsageMonitor, type UsageMonitorDeps } from '#server/usage/usage-monitor.ts';
import { buildReport } from '#core/usage/build-report.ts';
import { detectRoots } from '#core/usage/detect-roots.ts';
import { scanGrouping } from '#core/usage/drill-down.ts';
import { LEDGER_LIMITS } from '#core/usage/ledger.ts';
import { exhaustedQuota, notableQuotas } from '#core/usage/quota.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';
import { NO_USERS } from '../../../support/no-users.ts';

const MB = 1_000_000;
const QUOTAS = {
  prefixes: [{ prefix: '/jobs/', unit: 'keys', limit: 3, source: 'test' }],
  tenants: [],
  resourceType: { unit: 'bytes', limit: 2 * MB, source: 'test' },
} as const;

class Rig {
  readonly clock = new ManualClock();
  readonly store = new MvccStore(new WriteBuffer(new MemoryBackend()));
  readonly monitor: UsageMonitor;

  constructor() {
    const { clock, store } = this;
    const deps = { clock, store, authenticator: NO_USERS, jobs: new JobRunner(clock), logger: silentLogger };
    this.monitor = new UsageMonitor(deps as unknown as UsageMonitorDeps, QUOTAS);
  }

  put(count: number, keyOf: (n: number) => string, valueBytes = 1): void {
    const txn = this.store.begin();
    for (let n = 0; n < count; n++) txn.put(keyOfText(keyOf(n)), new Uint8Array(valueBytes), 0n);
    txn.end();
  }

  async run(ms = 10): Promise<void> {
    this.clock.advance(ms);
    await new Promise((resolve) => void setImmediate(resolve));
  }

  async finishScans(): Promise<void> {
    while (this.monitor.ledger.isScanning) await this.run();
  }

  report(query: Partial<UsageQuery> = {}): UsageReport {
    return runToEnd(buildReport(this.monitor.ledger, this.store, { ...DEFAULT_QUERY, ...query }, 10));
  }

  isFull(key: string): boolean {
    return exhaustedQuota(QUOTAS, this.monitor.ledger, keyOfText(key)) !== undefined;
  }
}

describe('thousands of junk prefixes', () => {
  const flood = (rig: Rig, from: number): void => rig.put(12_000, (n) => `/registry/junk-${from + n}/ns/k`);
  const widgets = (rig: Rig): void => rig.put(2500, (n) => `/registry/z.example.com/widgets/shop/${n}`, 1000);

  test.for(['before', 'after'])(
    'written %s the usage monitor starts neither hide a large prefix from the report nor keep quotas from being enforced',
    async (when) => {
      const rig = new Rig();
      if (when === 'after') {
        rig.monitor.start();
        await rig.finishScans();
      }
      rig.put(3, (n) => `/jobs/${n}`);
      flood(rig, 0);
      await rig.run();
      widgets(rig);
      flood(rig, 20_000);
      if (when === 'before') rig.monitor.start();
      await rig.finishScans();
      const { prefixes, total, complete } = rig.report();
      expect(prefixes[0]).toMatchObject({ resource: 'widgets.z.example.com', keys: 2500, children: [{ keys: 2500 }] });
      expect([total?.keys, complete]).toEqual([26_503, true]);
      expect(rig.monitor.ledger.tree.root.children?.size).toBeLessThanOrEqual(LEDGER_LIMITS.accountsMax[0]);
      const keys = ['/jobs/new', '/registry/z.example.com/widgets/other/new', '/registry/junk-1/ns/new'];
      expect(keys.map((key) => rig.isFull(key))).toEqual([true, true, false]);
    },
  );

  test('do not displace each other from the limited set of metric labels, but a new large prefix gets a label', async () => {
    const rig = new Rig();
    const registry = new MetricRegistry();
    collectUsageMetrics(registry, {
      usage: rig.monitor,
      quotas: undefined,
      namesTenants: false,
      areKeysProtected: () => false,
    });
    const labels = (): string[] => registry.expose().match(/(?<=^quorate_prefix_keys\{prefix=").*(?="\})/gm) ?? [];
    rig.put(300, (n) => `/junk-${n}/k`);
    rig.monitor.start();
    expect(labels()).toEqual([]);
    await rig.finishScans();
    const first = labels();
    expect(first).toHaveLength(102);
    rig.put(300, (n) => `/more-${n}/k`, 100);
    widgets(rig);
    const second = labels();
    expect(second).toHaveLength(102);
    expect(second.filter((label) => !first.includes(label))).toEqual(['/registry/z.example.com/widgets/']);
  });

  test('are replaced in the report by the prefixes that they displaced, once they are deleted and compacted', async () => {
    const rig = new Rig();
    rig.monitor.start();
    await rig.finishScans();
    rig.put(1, () => '/small/k');
    rig.put(2000, (n) => `/junk-${n}/k`, 100);
    const txn = rig.store.begin();
    txn.deleteRange(keyOfText('/junk'), keyOfText('/junl'));
    txn.end();
    rig.put(1, () => 'later');
    await rig.finishScans();
    rig.store.compact(rig.store.currentRev);
    rig.store.compactionJob(false)?.step(Infinity);
    expect(rig.report().prefixes).toEqual([]);
    expect(rig.monitor.ledger.refill()).toBe(true);
    rig.monitor.ledger.step(rig.store.reader, 100);
    expect(rig.report().prefixes).toMatchObject([{ prefix: '/small/', keys: 1 }]);
    expect(rig.report().largestKeys.map(({ key }) => key)).toEqual(['/small/k', 'later']);
  });
});

describe('the initial usage scan', () => {
  test('runs in the background in slices, pins no snapshot, and is reported as incomplete meanwhile', async () => {
    const rig = new Rig();
    rig.put(5000, (n) => `/registry/pods/shop/${n}`, 1000);
    rig.put(3, (n) => `/jobs/${n}`);
    rig.clock.costMs = 0.05;
    rig.monitor.start();
    expect(rig.report().total?.keys).toBe(0);
    await rig.run(1);
    const { total, complete } = rig.report();
    expect(complete).toBe(false);
    expect(total?.keys).toSatisfy((keys: number) => keys > 0 && keys < 1900);
    expect(usageText(rig.report())).toMatch(/INCOMPLETE[^]*\/registry\/pods\/ \(counting\)/);
    expect([...rig.store.buffer.pins()]).toEqual([]);
    // A quota acts on what has been counted, and a configured prefix is counted on its own.
    expect([rig.isFull('/jobs/new'), rig.isFull('/registry/pods/shop/new')]).toEqual([true, false]);
    await rig.finishScans();
    expect(rig.isFull('/registry/pods/shop/new')).toBe(true);
  });

  test('gives correct totals if it starts while a multi-step delete is in progress', async () => {
    const rig = new Rig();
    rig.put(10, (n) => `/a/${n}`);
    rig.monitor.start();
    const txn = rig.store.beginStaged();
    runToEnd(txn.deleteRangeWork(keyOfText('/a/0'), EMPTY));
    await rig.run(100);
    runToEnd(txn.finish());
    txn.publish();
    await rig.finishScans();
    expect(rig.report().total).toMatchObject({ keys: 9, liveBytes: 45, historyBytes: 9 });
  });
});

test('a repeated query for a counted namespace needs no scan', async () => {
  const rig = new Rig();
  rig.put(3, (n) => `/registry/pods/shop/${n}`);
  rig.monitor.start();
  await rig.finishScans();
  const query = { ...DEFAULT_QUERY, prefix: '/registry/pods/shop/' };
  expect(runToEnd(scanGrouping(rig.monitor.ledger, rig.store, query))).toBeDefined();
  expect(runToEnd(scanGrouping(rig.monitor.ledger, rig.store, { ...query, repeated: true }))).toBeUndefined();
  expect(rig.report(query).prefixes).toMatchObject([{ keys: 3 }]);
});

test('the usage report shows write rates and per-key update counts 10 s after the writes, and none after 20 s', async () => {
  const rig = new Rig();
  rig.monitor.start();
  rig.put(50, () => '/hot/k', 14);
  rig.put(3, () => '/warm/k');
  await rig.run(10_000);
  expect(rig.report().prefixes[0]).toMatchObject({
    writesPerSecond: 5,
    writtenBytesPerSecond: 100,
    growthBytesPerSecond: 2,
  });
  expect(rig.report().busiestKeys).toMatchObject([
    { key: '/hot/k', updates: 49 },
    { key: '/warm/k', updates: 2 },
  ]);
  await rig.run(10_000);
  expect(rig.report()).toMatchObject({ total: { writesPerSecond: 0 }, busiestKeys: [] });
  expect(rig.report().fastestGrowing).toBeUndefined();
});

test('a hot key stays listed among many that are updated once, and long keys are truncated', () => {
  const rig = new Rig();
  rig.monitor.start();
  for (let round = 0; round < 20; round++) {
    rig.put(1000, (n) => `/cold/${round}/${n >> 1}`);
    rig.put(2, () => '/hot');
  }
  rig.put(2, (n) => `/${'x'.repeat(5000)}${n}`);
  const { busiestKeys, largestKeys } = rig.report({ keys: 2 });
  expect(busiestKeys[0]).toMatchObject({ key: '/hot', updates: 39 });
  const cut = { key: `/${'x'.repeat(1023)}…`, truncated: true, bytes: 5003 };
  expect(largestKeys).toEqual([cut, cut]);
});

test('keyText escapes what is not plain text, and keyOfText reverses it', () => {
  const keys = [Buffer.from('/é\x1b[2J\n\u202e\\x41\u0085'), Buffer.from([0x2f, 0xff, 0x5c, 0x9b])];
  expect(keys.map(keyText)).toEqual(['/é\\x1b[2J\\x0a\\xe2\\x80\\xae\\\\x41\\xc2\\x85', '/\\xff\\\\\\x9b']);
  expect(keys.map((key) => Buffer.from(keyOfText(keyText(key))))).toEqual(keys);
});

test('the quota of a resource type is notable once half of it is used, and that of a prefix always', async () => {
  const rig = new Rig();
  rig.put(1, () => '/registry/pods/ns/a', 1.1 * MB);
  rig.put(1, () => '/registry/secrets/ns/a', 0.9 * MB);
  rig.put(1, () => '/plain/a', 1.1 * MB);
  rig.monitor.start();
  await rig.finishScans();
  expect(notableQuotas(QUOTAS, rig.monitor.ledger).map(({ prefix }) => keyText(prefix))).toEqual([
    '/jobs/',
    '/registry/pods/',
  ]);
});

test('undeclared Kubernetes roots are detected from their values, within the scope', async () => {
  const rig = new Rig();
  const txn = rig.store.begin();
  for (const root of ['/registry/', '/tenants/a/', '/tenants/b/', '/other/'])
    txn.put(keyOfText(`${root}secrets/ns/s`), Buffer.from('k8s:enc:aescbc:v1:key1:data'), 0n);
  txn.end();
  rig.put(10, (n) => `/plain/secrets/ns/${n}`);
  rig.monitor.start();
  await rig.finishScans();
  const within = (scope: string): string[] =>
    runToEnd(detectRoots(rig.monitor.ledger.tree, rig.store, keyOfText(scope)))
      .map(keyText)
      .sort();
  expect(within('')).toEqual(['/other/', '/tenants/a/', '/tenants/b/']);
  expect(within('/tenants/a')).toEqual(['/tenants/a/']);
});
