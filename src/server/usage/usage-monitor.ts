/** Keeps the usage ledger of a running member: runs its scans in the background, times its rates and serves reports. */
import { EMPTY, prefixEnd, startsWithBytes } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { keyOfText, keyText } from '#core/base/key-text.ts';
import type { KeyVersion } from '#core/mvcc/key-index.ts';
import type { StoreObserver } from '#core/mvcc/observer.ts';
import { WorkJob, type Job } from '#core/ports/job.ts';
import { buildReport } from '#core/usage/build-report.ts';
import { scanGrouping } from '#core/usage/drill-down.ts';
import { Grouping, rootOfPrefix } from '#core/usage/grouping.ts';
import { Ledger } from '#core/usage/ledger.ts';
import {
  idleQuotas,
  notableQuotas,
  tenantQuotas,
  usedShare,
  type Quota,
  type QuotaSettings,
} from '#core/usage/quota.ts';
import { excessText, shortageCauses } from '#core/usage/excess.ts';
import type { QuotaUsage, TenantCount, UsageQuery, UsageReport } from '#core/ports/usage-report.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server } from '../core.ts';

/** Rates cover the current window and the one before. */
const WINDOW_MS = 10_000;
const WINDOW_MS_MIN = 1000;
/** Scans take at most this share of the main thread's time, waiting for the disk included. */
const SCAN_SHARE = 0.25;
/** A report waits this long for running scans, so that a small store is never reported as incomplete. */
const REPORT_WAIT_MS = 500;
const REFILL_INTERVAL_MS = 60_000;
/** Scans on request that may run at once, and the time after which one ends incomplete. */
const REQUESTED_SCANS_MAX = 4;
const REQUESTED_SCAN_MS_MAX = 45_000;
/** The smallest key as the start of a range, and "no end" as its end. */
const ZERO_BYTE = Uint8Array.of(0);

export type UsageMonitorDeps = Pick<
  Server,
  'authenticator' | 'clock' | 'core' | 'jobs' | 'limits' | 'logger' | 'store'
>;

export class UsageMonitor implements StoreObserver {
  readonly quotas: QuotaSettings;
  /** The space that the last request rejected in a shortage needed. Such a rejection keeps the store just outside the shortage. */
  rejectedBytes = 0;
  readonly #deps: UsageMonitorDeps;
  readonly #grouping: Grouping;
  readonly #tenantParents: readonly Uint8Array[];
  readonly #loggedWarnings = new Set<string>();
  #ledger: Ledger;
  #requestedScans = 0;
  /** When the previous and the current window began. */
  #windowsMs: readonly [number, number] = [0, 0];
  #cancelWindow: (() => void) | undefined;
  #isScanning = false;
  /** Until this time the scans pause, to keep to SCAN_SHARE. */
  #resumeMs = 0;
  #refilledMs = -Infinity;

  constructor(deps: UsageMonitorDeps, quotas: QuotaSettings, kubernetesPrefixes?: readonly string[]) {
    this.#tenantParents = quotas.tenants.map(({ prefix }) => keyOfText(prefix));
    this.#grouping = new Grouping(kubernetesPrefixes?.map(rootOfPrefix), EMPTY, this.#tenantParents);
    this.#deps = deps;
    this.quotas = quotas;
    this.#ledger = this.#newLedger();
  }

  /** Replaced when a snapshot is installed. */
  get ledger(): Ledger {
    return this.#ledger;
  }

  /** Call once the log is replayed, so that its entries do not count as recent writes. */
  start(): void {
    this.#deps.store.observer = this;
    this.reset();
  }

  stop(): void {
    this.#deps.store.observer = undefined;
    this.#cancelWindow?.();
  }

  put(key: Uint8Array, version: KeyVersion, previous: KeyVersion | undefined): void {
    this.#ledger.put(key, version, previous);
    this.#scanIfNeeded();
  }

  delete(key: Uint8Array, previous: KeyVersion): void {
    this.#ledger.delete(key, previous);
    this.#scanIfNeeded();
  }

  compacted(histRow: Uint8Array, valueBytes: number): void {
    this.#ledger.compacted(histRow, valueBytes);
  }

  reset(): void {
    this.#ledger = this.#newLedger();
    this.#cancelWindow?.();
    this.#deps.authenticator.traffic.resetWindows();
    this.#beginWindow(this.#deps.clock.monotonicMs());
    this.#scanIfNeeded();
  }

  /** Reports this member's state, like a serializable read. The caller must be allowed to read all keys in the query's scope. */
  async report(caller: Caller, query: UsageQuery): Promise<UsageReport> {
    const { authenticator, clock, core, jobs, limits, store } = this.#deps;
    const scope = keyOfText(query.prefix);
    const who = await authenticator.permit(caller, (auth, user) =>
      auth.checkRead(user, scope.length === 0 ? ZERO_BYTE : scope, prefixEnd(scope) ?? ZERO_BYTE),
    );
    this.#refill();
    const deadlineMs = clock.monotonicMs() + REPORT_WAIT_MS;
    while (this.#ledger.isScanning && clock.monotonicMs() < deadlineMs) await jobs.pause();
    const grouping = await jobs.run(new WorkJob(scanGrouping(this.#ledger, store, query)));
    const ledger = grouping === undefined ? this.#ledger : await this.#scanOnRequest(caller, grouping);
    const windowSeconds = Math.round(Math.max(WINDOW_MS_MIN, clock.monotonicMs() - this.#windowsMs[0])) / 1000;
    const report = await jobs.run(new WorkJob(buildReport(ledger, store, query, windowSeconds, this.#ledger)));
    authenticator.checkFresh(who);
    const users = authenticator.usersFor(who, windowSeconds);
    const { quotaBytes } = limits;
    const database = { usedBytes: core.quotaUsedBytes(), ...(Number.isFinite(quotaBytes) && { quotaBytes }) };
    const warnings = [
      ...this.#shortages(scope),
      ...new Set(idleQuotas(this.quotas, this.#ledger, scope)),
      ...this.#undeclared(ledger.tree.grouping),
    ];
    const quotas = [...this.quotaUsage(scope), ...this.#tenantUsage(scope, report)];
    const tenants = this.#tenantCounts(scope);
    return { ...report, quotas, ...(tenants.length > 0 && { tenants }), warnings, database, ...(users && { users }) };
  }

  /** The quotas within `scope`, and the full ones that enclose it. */
  quotaUsage(scope = EMPTY): QuotaUsage[] {
    return usageWithin(scope, notableQuotas(this.quotas, this.#ledger));
  }

  /** The quotas of the listed tenants, and of those that have used half of theirs. The fullest come first. */
  #tenantUsage(scope: Uint8Array, { prefixes }: UsageReport): QuotaUsage[] {
    const listed = new Set(prefixes.map(({ prefix }) => prefix));
    return usageWithin(scope, tenantQuotas(this.quotas, this.#ledger))
      .filter(({ prefix, used, limit }) => used >= limit / 2 || listed.has(prefix))
      .sort((a, b) => usedShare(b) - usedShare(a));
  }

  #tenantCounts(scope: Uint8Array): TenantCount[] {
    const counts = this.#ledger.tenants
      .filter(({ total }) => startsWithBytes(total.prefix, scope))
      .map(({ total, size, max }) => ({ prefix: keyText(total.prefix), count: size, max }));
    return [...new Map(counts.map((count) => [count.prefix, count])).values()];
  }

  #shortages(scope: Uint8Array): string[] {
    return shortageCauses(this.quotas, this.#ledger, this.#deps.core.space(), this.rejectedBytes)
      .filter(({ prefix }) => startsWithBytes(prefix, scope))
      .map((excess) => `the store is nearly full, so ${excessText(excess)}`);
  }

  #undeclared({ roots }: Grouping): string[] {
    const names = roots.filter((root) => !this.#grouping.hasRoot(root)).map(keyText);
    if (names.length === 0) return [];
    const effect = 'their resource types get no --resource-type-quota and no metrics, and some rates are unknown';
    return [`the member's --kubernetes-prefix omits the objects under ${names.sort().join(', ')}: ${effect}`];
  }

  #logIdleQuotas(): void {
    // In a new store, no quota covers a key yet.
    if (this.#ledger.tree.root.keys === 0) return;
    for (const detail of idleQuotas(this.quotas, this.#ledger, EMPTY)) {
      if (!this.#loggedWarnings.has(detail)) this.#deps.logger.warn('a quota covers no key', { detail });
      this.#loggedWarnings.add(detail);
    }
  }

  #newLedger(): Ledger {
    return new Ledger({
      grouping: this.#grouping,
      pinned: this.quotas.prefixes.map(({ prefix }) => keyOfText(prefix)),
      tenantParents: this.#tenantParents,
    });
  }

  #beginWindow(previousMs: number): void {
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    this.#windowsMs = [previousMs, nowMs];
    this.#cancelWindow = clock.after(WINDOW_MS, () => {
      this.#ledger.nextWindow();
      this.#deps.authenticator.traffic.nextWindow();
      this.#logIdleQuotas();
      this.#beginWindow(nowMs);
    });
  }

  #refill(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#refilledMs < REFILL_INTERVAL_MS || !this.#ledger.refill()) return;
    this.#refilledMs = nowMs;
    this.#scanIfNeeded();
  }

  #scanIfNeeded(): void {
    if (this.#isScanning || !this.#ledger.isScanning) return;
    this.#isScanning = true;
    // Not at once, because the store may be in the middle of a change.
    this.#deps.clock.soon(() => void this.#scan());
  }

  async #scanOnRequest(caller: Caller, grouping: Grouping): Promise<Ledger> {
    if (this.#requestedScans === REQUESTED_SCANS_MAX) throw etcdError('TooManyRequests');
    const { clock } = this.#deps;
    const deadlineMs = clock.monotonicMs() + REQUESTED_SCAN_MS_MAX;
    const ledger = new Ledger({ grouping });
    this.#requestedScans++;
    try {
      await this.#fill(
        () => ledger,
        () => caller.cancelled || clock.monotonicMs() > deadlineMs,
      );
      return ledger;
    } finally {
      this.#requestedScans--;
    }
  }

  /** Runs a ledger's scans. All ledgers together keep to SCAN_SHARE. */
  #fill(ledger: () => Ledger, isAbandoned = (): boolean => false): Promise<void> {
    const { clock, jobs, store } = this.#deps;
    this.#resumeMs = Math.max(this.#resumeMs, clock.monotonicMs());
    const job: Job<void> = {
      step: (units) => {
        const startMs = clock.monotonicMs();
        ledger().step(store.reader, units);
        this.#resumeMs += (clock.monotonicMs() - startMs) / SCAN_SHARE;
        return !ledger().isScanning || isAbandoned();
      },
      result: () => {},
      close: () => {},
    };
    // The store's ledger already has the changes of an open large write, which a scan could not see yet.
    return jobs.run(job, () => store.isWriting || clock.monotonicMs() < this.#resumeMs);
  }

  async #scan(): Promise<void> {
    const { jobs, logger } = this.#deps;
    try {
      await this.#fill(() => this.#ledger);
    } catch (error) {
      // No retry: the database has reported the damage, and the member restarts to repair it.
      if (!jobs.isStopped) logger.error('failed to count the keys per prefix', { error: String(error) });
      return;
    }
    this.#isScanning = false;
    this.#logIdleQuotas();
    this.#scanIfNeeded();
  }
}

function usageWithin(scope: Uint8Array, quotas: readonly Quota[]): QuotaUsage[] {
  return quotas
    .filter(
      ({ prefix, used, limit }) => startsWithBytes(prefix, scope) || (used >= limit && startsWithBytes(scope, prefix)),
    )
    .map(({ prefix, unit, limit, used, isComplete }) => ({
      prefix: keyText(prefix),
      unit,
      limit,
      used,
      complete: isComplete,
    }));
}
