/**
 * The leader's background tasks. They run on every member, and each checks on its own timer whether the member leads.
 */
import { AutoCompactor } from './auto-compactor.ts';
import { ClusterVersionMonitor } from './cluster-version.ts';
import type { AutoCompaction } from './compaction-schedule.ts';
import type { Server } from '../core.ts';
import { CorruptionChecker, type CorruptionCheckerOptions } from './corruption-checker.ts';
import { LeaseExpirer } from './lease-expirer.ts';

export interface BackgroundTaskOptions {
  /** How often to check whether a downgrade has finished. 0: never. */
  readonly downgradeCheckMs: number;
  readonly corruption: CorruptionCheckerOptions;
  readonly autoCompaction: AutoCompaction | undefined;
}

export class BackgroundTasks {
  readonly version: ClusterVersionMonitor;
  readonly corruption: CorruptionChecker;
  readonly #leases: LeaseExpirer;
  readonly #compaction: AutoCompactor | undefined;

  constructor(server: Server, { downgradeCheckMs, corruption, autoCompaction }: BackgroundTaskOptions) {
    this.version = new ClusterVersionMonitor(server, downgradeCheckMs);
    this.corruption = new CorruptionChecker(server, corruption);
    this.#leases = new LeaseExpirer(server);
    this.#compaction = autoCompaction && new AutoCompactor(server, autoCompaction);
  }

  start(): void {
    this.version.start();
    this.corruption.start();
    this.#leases.start();
    this.#compaction?.start();
  }

  stop(): void {
    this.version.stop();
    this.corruption.stop();
    this.#leases.stop();
    this.#compaction?.stop();
  }
}
