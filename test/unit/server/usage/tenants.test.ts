/** Tenant quotas, shortages of space and early compaction, on a store whose size is that of its ledger. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { readQuotaSettings } from '#adapters/config/prefix-quota.ts';
import type { OptionValues } from '#adapters/config/option-values.ts';
import type { Proposal } from '#core/apply/proposal.ts';
import { keyOfText } from '#core/base/key-text.ts';
import { decodePutRequest, encodePutRequest } from '#core/gen/rpc.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { DEFAULT_QUERY, type UsageReport } from '#core/ports/usage-report.ts';
import { TENANTS_MAX } from '#core/usage/tenants.ts';
import { collectUsageMetrics } from '#member/wiring/metrics/usage-metrics.ts';
import type { Caller } from '#server/callers/caller.ts';
import { ServerCore, type CoreDeps, type Server } from '#server/core.ts';
import { JobRunner } from '#server/job-runner.ts';
import { VolumeGuard } from '#server/state/volume-guard.ts';
import { EarlyCompactor, KEPT_MS } from '#server/usage/early-compactor.ts';
import { PrefixQuotas } from '#server/usage/prefix-quotas.ts';
import { UsageMonitor } from '#server/usage/usage-monitor.ts';
import { storedObject } from '../../../support/kubernetes-values.ts';
import { ManualTimers } from '../../../support/manual-clock.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';
import { NO_USERS } from '../../../support/no-users.ts';

const STORE_BYTES = 1_000_000;
const CALLER = {} as Caller;
const SHORTAGE = /the store is nearly full/;
const TERMINATING = storedObject({ apiVersion: 'v1', kind: 'Pod', name: 'p', deletionSeconds: 1 });

class Rig {
  readonly clock = new ManualTimers();
  readonly store = new MvccStore(new WriteBuffer(new MemoryBackend()));
  readonly warn = vi.fn<Logger['warn']>();
  readonly node = { isLeader: true, term: 1 };
  readonly server: Server;
  readonly monitor: UsageMonitor;
  readonly quotas: PrefixQuotas;

  constructor(flags: Record<string, string[]>) {
    const { clock, store, node } = this;
    const core = {
      linearizable: () => {},
      requestDeadlineMs: () => Infinity,
      quotaUsedBytes: () => this.usedBytes,
      space: () => ({ freeBytes: Math.max(0, STORE_BYTES - this.usedBytes), totalBytes: STORE_BYTES }),
      proposeInternal: ({ request }: Proposal<'compaction'>) => Promise.resolve(this.compact(request.revision)),
    };
    const authenticator = { ...NO_USERS, permit: () => {}, checkFresh: () => {} };
    const logger = { ...silentLogger, warn: this.warn };
    const jobs = new JobRunner(clock);
    const cluster = { members: () => [1] };
    this.server = { cluster, clock, store, core, node, authenticator, jobs, logger, limits: {} } as unknown as Server;
    const values = { get: (name: string) => flags[name] ?? (name === 'resource-type-quota' ? '' : []) };
    this.monitor = new UsageMonitor(this.server, readQuotaSettings(values as unknown as OptionValues, STORE_BYTES));
    this.quotas = new PrefixQuotas(this.server, this.monitor);
  }

  static async start(flags: Record<string, string[]> = { 'tenant-quota': ['/t/=100kB'] }): Promise<Rig> {
    const rig = new Rig(flags);
    for (rig.monitor.start(); rig.monitor.ledger.isScanning;) await rig.advance(10);
    return rig;
  }

  get usedBytes(): number {
    return this.monitor.ledger.tree.root.storedBytes;
  }

  async advance(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 5000) {
      this.clock.advance(Math.min(leftMs, 5000));
      await setImmediate();
    }
  }

  write(key: string, value: number | Uint8Array): void {
    const txn = this.store.begin();
    txn.put(keyOfText(key), typeof value === 'number' ? new Uint8Array(value) : value, 0n);
    txn.end();
  }

  compact(revision = this.store.currentRev): void {
    this.store.compact(revision);
    const job = this.store.compactionJob(false);
    while (job?.step(1000) === false);
    job?.close();
  }

  put(key: string, given: number | Uint8Array): Promise<void> {
    const value = typeof given === 'number' ? new Uint8Array(given) : given;
    const request = decodePutRequest(encodePutRequest({ key: keyOfText(key), value }));
    const apply = (): Promise<void> => setImmediate().then(() => this.write(key, value));
    return this.quotas.admit(CALLER, { kind: 'put', request } as Proposal<'put'>, apply);
  }

  /** Resolves to the number of updates that passed before the first rejection. */
  async flood(key: string, value: number | Uint8Array = 10_000): Promise<number> {
    for (let count = 0; count < 1000; count++) {
      const error = await this.put(key, value).catch((thrown: unknown) => thrown as Error);
      if (error === undefined) continue;
      expect(error.message).toMatch(SHORTAGE);
      return count;
    }
    throw new Error('nothing was rejected');
  }

  async report(prefix: string): Promise<UsageReport> {
    let report: UsageReport | undefined;
    const pending = this.monitor.report(CALLER, { ...DEFAULT_QUERY, prefix, detect: true });
    void pending.then((found) => (report = found));
    for (let step = 0; step < 100 && report === undefined; step++) await this.advance(10);
    return pending;
  }

  metrics(namesTenants: boolean): string {
    const registry = new MetricRegistry();
    const { monitor: usage, quotas } = this;
    collectUsageMetrics(registry, { usage, quotas, namesTenants, areKeysProtected: () => true });
    return registry.expose();
  }
}

describe('a tenant quota', () => {
  test('limits each child by itself, unless that has its own limit, and lets an API server start', async () => {
    const rig = await Rig.start({ 'tenant-quota': ['/t/=1keys'], 'prefix-quota': ['/t/big/=2keys'] });
    for (const key of ['/t/a/1', '/t/b/1', '/t/big/1', '/t/big/2', '/t/file', '/t/file2']) await rig.put(key, 1);
    await expect(rig.put('/t/a/2', 1)).rejects.toThrow('/t/a/ holds 1 keys and its limit is 1 (--tenant-quota 1keys)');
    await expect(rig.put('/t/big/3', 1)).rejects.toThrow('its limit is 2 (--prefix-quota 2keys)');
    await rig.put('/t/a/masterleases/10.0.0.1', 1);
  });

  test('on the namespaces of a resource type exempts no key', async () => {
    const rig = await Rig.start({ 'tenant-quota': ['/registry/pods/=1keys'] });
    await rig.put('/registry/pods/shop/a', 1);
    await expect(rig.put('/registry/pods/shop/masterleases/a', 1)).rejects.toThrow('its limit is 1');
    expect((await rig.report('')).prefixes).toMatchObject([{ prefix: '/registry/pods/', resource: 'pods' }]);
  });

  test('refuses a tenant without an account, until another one is deleted and compacted', async () => {
    const rig = await Rig.start();
    await expect(rig.put(`/t/${'n'.repeat(513)}/k`, 1)).rejects.toThrow('at most 512 bytes');
    for (let at = 0; at < TENANTS_MAX; at++) rig.write(`/t/${at}/k`, 0);
    await expect(rig.put('/t/new/masterleases/a', 1)).rejects.toThrow('at most 4096 tenants');
    await rig.put('/t/0/other', 1);
    const txn = rig.store.begin();
    txn.deleteRange(keyOfText('/t/1/'), keyOfText('/t/10'));
    txn.end();
    rig.write('/later', 1);
    rig.compact();
    await rig.put('/t/new/k', 1);
  });

  test('groups the usage by tenant and resource type, and shows a tenant only its own', async () => {
    const rig = await Rig.start();
    const node = storedObject({ apiVersion: 'v1', kind: 'Node', name: 'n' });
    for (const key of ['/t/a/minions/n', '/t/a/example.com/widgets/shop/w', '/t/b/minions/n']) rig.write(key, node);
    const all = await rig.report('');
    expect(all).toMatchObject({ tenants: [{ prefix: '/t/', count: 2, max: TENANTS_MAX }], warnings: [] });
    expect(all.quotas?.map(({ prefix }) => prefix)).toEqual(['/t/a/', '/t/b/']);
    expect(all.prefixes.map(({ prefix, children }) => [prefix, children.map(({ resource }) => resource)])).toEqual([
      ['/t/a/', ['widgets.example.com', 'nodes']],
      ['/t/b/', ['nodes']],
    ]);
    for (const prefix of ['/t/a/', '/t/a/example.com/widgets/']) {
      const own = await rig.report(prefix);
      expect(own.prefixes.map((row) => row.prefix)).toEqual([prefix]);
      expect(JSON.stringify(own)).not.toMatch(/\/t\/b\/|tenants/);
    }
  });

  test('has metrics that name configured prefixes, and tenants only on request', async () => {
    const rig = await Rig.start({ 'tenant-quota': ['/t/=100B'], 'prefix-quota': ['/own/=1kB'] });
    for (const key of ['/t/a/k', '/own/k', '/private/k']) rig.write(key, 44);
    const metrics = rig.metrics(false);
    expect(metrics).not.toMatch(/\/t\/a|private/);
    expect(metrics).toContain('quorate_prefix_quota_used_ratio{prefix="/t/*"} 0.5\n');
    for (const name of ['/own/', '/t/', 'other']) expect(metrics).toContain(`_keys{prefix="${name}"} 1\n`);
    expect(rig.metrics(true)).toContain('quorate_prefix_live_bytes{prefix="/t/a/"} 50\n');
    expect(rig.metrics(true)).toContain('quorate_prefix_keys{prefix="other"} 1\n');
  });
});

describe('a shortage', () => {
  test('stops each flooding tenant in turn, and no other, until a compaction', async () => {
    const rig = await Rig.start({ 'tenant-quota': ['/t/=100kB'], 'prefix-quota': ['/t/=10MB'] });
    expect(await rig.flood('/t/a/k')).toBe(89);
    expect((await rig.report('')).warnings).toEqual([expect.stringContaining('/t/a/ rejects puts')]);
    expect(await rig.flood('/t/b/k')).toBeGreaterThan(3);
    for (const key of ['/t/c/k', '/t/c/k', '/t/file', '/unlimited']) await rig.put(key, 1000);
    expect(rig.usedBytes).toBeLessThan(0.97 * STORE_BYTES);
    expect((await rig.report('/t/c/')).warnings).toEqual([]);
    expect(rig.quotas.shortageRejections).toBe(2);
    rig.compact();
    expect((await rig.report('')).warnings).toEqual([]);
    await rig.put('/t/a/k', 10_000);
  });

  test('that others cause does not stop a tenant with little history', async () => {
    const rig = await Rig.start();
    rig.write('/unlimited', 0.9 * STORE_BYTES);
    for (let at = 0; at < 8; at++) await rig.put(`/t/a/${at}`, 10_000);
    await rig.put('/t/a/0', 1000);
    expect(rig.quotas.shortageRejections).toBe(0);
  });

  test('is not overrun by a burst, and rejects none of a burst that fits', async () => {
    const rig = await Rig.start();
    const burst = (count: number) => Promise.allSettled(Array.from({ length: count }, () => rig.put('/t/a/k', 10_000)));
    await burst(80);
    expect(rig.quotas.shortageRejections).toBe(0);
    await burst(200);
    expect(rig.usedBytes / STORE_BYTES).toBeCloseTo(0.9, 1);
  });

  test('bounds the large writes in flight even in an empty store, because they may apply late', async () => {
    const rig = await Rig.start();
    const put = (key: string) =>
      decodePutRequest(encodePutRequest({ key: keyOfText(key), value: new Uint8Array(20_000) }));
    const propose = vi.fn<() => Promise<void>>(() => new Promise(() => {}));
    for (const key of ['/t/a/1', '/t/a/2', '/t/b/1', '/t/b/2']) {
      rig.write(key, 1);
      void rig.quotas.admit(CALLER, { kind: 'put', request: put(key) } as Proposal<'put'>, propose);
    }
    await rig.put('/t/c/small', 1000);
    expect(propose).toHaveBeenCalledTimes(1);
  });

  test('that a burst only suggests does not make the rest of the burst write one at a time', async () => {
    const rig = await Rig.start();
    Object.assign(rig.server.core, { space: () => ({ freeBytes: 1e7, totalBytes: 1e7 }) });
    rig.write('/t/a/k', 1);
    const burst = Promise.all(Array.from({ length: 40 }, () => rig.put('/t/a/k', 20_000)));
    for (let roundTrips = 0; roundTrips < 12; roundTrips++) await setImmediate();
    expect(rig.store.currentRev).toBe(42);
    await burst;
  });

  test('that live values cause names its remedy, and each compaction refills the reserves', async () => {
    const rig = await Rig.start({ 'tenant-quota': ['/t/=100keys'] });
    rig.write('/t/a/large', 0.91 * STORE_BYTES);
    await expect(rig.put('/t/a/k', 1)).rejects.toThrow('rejects puts: it holds 910 kB of live values');
    const renewals = await rig.flood('/t/a/leases/kube-system/scheduler', 500);
    rig.compact();
    expect(await rig.flood('/t/a/leases/kube-system/scheduler', 500)).toBeGreaterThan(renewals / 2);
  });

  test('leaves separate, bounded reserves for Leases and for deletions', async () => {
    const rig = await Rig.start();
    rig.write('/t/a/pods/default/p', 1);
    for (let at = 0; at < 90; at++) rig.write('/t/a/k', 10_000);
    await expect(rig.put('/t/a/pods/default/new', TERMINATING)).rejects.toThrow(SHORTAGE);
    await expect(rig.put('/t/a/leases/default/large', 5000)).rejects.toThrow(SHORTAGE);
    expect(await rig.flood('/t/a/pods/default/p', TERMINATING)).toBeGreaterThan(20);
    expect(await rig.flood('/t/a/leases/kube-system/scheduler', 500)).toBeGreaterThan(10);
    expect(rig.usedBytes).toBeLessThan(0.93 * STORE_BYTES);
  });
});

describe('a shortage of the volume', () => {
  const MIB = 1024 ** 2;

  /** A volume of 8 GiB, with a database file that holds the rig's keys, `otherBytes` of further data, and free pages. */
  async function onVolume(freeBytes: number, otherBytes: number, reusableBytes: number) {
    const rig = await Rig.start();
    const volumes = new VolumeGuard({
      clock: rig.clock,
      logger: silentLogger,
      volumes: new Map([['/data', () => ({ freeBytes, totalBytes: 8192 * MIB })]]),
      pendingBytes: () => 0,
      liveKeys: () => ({ count: 0, bytes: 0 }),
      fileBytes: () => otherBytes + rig.usedBytes + reusableBytes,
      reusableBytes: () => reusableBytes,
      freePages: () => ({ bytesFor: () => 0, sharedBytesMax: 0 }),
    });
    const backend = { dataBytes: () => otherBytes + rig.usedBytes };
    const deps = { volumes, backend, limits: { quotaBytes: 8192 * MIB }, pendingDataBytes: () => 0 };
    const core = new ServerCore(deps as unknown as CoreDeps);
    rig.server.core.space = () => core.space();
    new EarlyCompactor(rig.server, rig.monitor).start();
    return { rig, volumes };
  }

  async function isCompactedEarly(rig: Rig, historyMib: number): Promise<boolean> {
    for (let at = 0; at <= historyMib; at++) rig.write('/t/a/k', MIB);
    await rig.advance(KEPT_MS + 15_000);
    return rig.store.compactRev > 0;
  }

  test('is not inferred from a failed commit', async () => {
    const { rig, volumes } = await onVolume(8000 * MIB, 0, 0);
    volumes.isRefused = true;
    expect(await isCompactedEarly(rig, 1)).toBe(false);
  });

  test('is not inferred from a large file that has free pages', async () => {
    const { rig } = await onVolume(390 * MIB, 3000 * MIB, 4000 * MIB);
    expect(await isCompactedEarly(rig, 40)).toBe(false);
    expect(rig.server.core.space().freeBytes).toBeGreaterThan(4000 * MIB);
  });

  test.each([
    ['no free pages', 390, 0],
    ['free pages that a listing shows to be unusable', 300, 4000],
  ])('exists beside a large file with %s', async (_, freeMib, reusableMib) => {
    const { rig } = await onVolume(freeMib * MIB, 3000 * MIB, reusableMib * MIB);
    expect(await isCompactedEarly(rig, 40)).toBe(true);
  });
});

describe('early compaction', () => {
  async function started(): Promise<Rig> {
    const rig = await Rig.start({});
    new EarlyCompactor(rig.server, rig.monitor).start();
    return rig;
  }

  /** One update of 10 kB per interval. */
  async function update(rig: Rig, count: number, intervalMs: number): Promise<void> {
    for (let at = 0; at < count; at++) {
      rig.write('/k', 10_000);
      await rig.advance(intervalMs);
    }
  }

  test('acts only in a shortage, gives up only the oldest history, and logs it', async () => {
    const rig = await started();
    await update(rig, 84, 20_000);
    expect(rig.store.compactRev).toBeLessThan(1);
    await update(rig, 1, 20_000);
    expect(rig.usedBytes / STORE_BYTES).toBeCloseTo(0.75, 1);
    const fields = { 'from-revision': 1, revision: rig.store.compactRev, kept: expect.stringMatching(/^24m/) };
    expect(rig.warn.mock.calls).toEqual([
      [expect.stringContaining('compacted early'), expect.objectContaining(fields)],
    ]);
  });

  test('never compacts the last five minutes', async () => {
    const rig = await started();
    await update(rig, 90, 0);
    await rig.advance(KEPT_MS - 1);
    expect(rig.store.compactRev).toBeLessThan(1);
    await rig.advance(15_000);
    expect(rig.usedBytes).toBeLessThan(20_000);
  });

  test('keeps the history if that is not what fills the store', async () => {
    const rig = await started();
    rig.write('/live', 0.86 * STORE_BYTES);
    await update(rig, 2, 2 * KEPT_MS);
    expect(rig.store.compactRev).toBeLessThan(1);
  });

  test('is left to the leader, and a new leader acts at once', async () => {
    const rig = await started();
    rig.node.isLeader = false;
    await update(rig, 90, 10_000);
    expect(rig.store.compactRev).toBeLessThan(1);
    rig.node.isLeader = true;
    await rig.advance(5000);
    expect(rig.store.compactRev).toBeGreaterThan(1);
  });
});
