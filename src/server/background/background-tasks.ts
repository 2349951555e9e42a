/** The periodic tasks of a member. Except for the quota monitor, each checks on its own timer whether the member leads. */
import { AutoCompactor } from './auto-compactor.ts';
import { ClusterVersionMonitor } from './cluster-version.ts';
import type { AutoCompaction } from './compaction-schedule.ts';
import type { Server } from '../core.ts';
import { CorruptionChecker, type CorruptionCheckerOptions } from './corruption-checker.ts';
import { LeaseExpirer } from './lease-expirer.ts';
import { QuotaMonitor, type QuotaMonitorOptions } from './quota-monitor.ts';

export interface BackgroundTaskOptions {
  /** How often to check whether a downgrade has finished. 0: never. */
  readonly downgradeCheckMs: number;
  readonly corruption: CorruptionCheckerOptions;
  readonly autoCompaction: AutoCompaction | undefined;
}

export class BackgroundTasks {
  readonly version: ClusterVersionMonitor;
  readonly corruption: CorruptionChecker;
  readonly #server: Server;
  readonly #leases: LeaseExpirer;
  readonly #compaction: AutoCompactor | undefined;
  #quota: QuotaMonitor | undefined;

  constructor(server: Server, { downgradeCheckMs, corruption, autoCompaction }: BackgroundTaskOptions) {
    this.#server = server;
    this.version = new ClusterVersionMonitor(server, downgradeCheckMs);
    this.corruption = new CorruptionChecker(server, corruption);
    this.#leases = new LeaseExpirer(server);
    this.#compaction = autoCompaction && new AutoCompactor(server, autoCompaction);
  }

  /** `rewrite` depends on the flusher, which is built later than these tasks. */
  start(rewrite: QuotaMonitorOptions['rewrite']): void {
    const { limits, volumes } = this.#server;
    this.version.start();
    this.corruption.start();
    this.#leases.start();
    this.#compaction?.start();
    // Without any limit on space, no alarm is raised automatically.
    if (limits.quotaBytes === Infinity && volumes === undefined) return;
    this.#quota = new QuotaMonitor(this.#server, { liftsAlarm: limits.autoDisarm, rewrite });
    this.#quota.start();
  }

  stop(): void {
    this.version.stop();
    this.corruption.stop();
    this.#leases.stop();
    this.#compaction?.stop();
    this.#quota?.stop();
  }
}
