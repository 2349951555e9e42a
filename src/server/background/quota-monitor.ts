/**
 * Keeps room for writes, so that nobody has to look after the quota: lifts this member's NOSPACE alarm when there is room again, as well as
 * those of former members, and rewrites the database file when free pages are what brings it near the quota.
 *
 * The quota counts what the database uses. Free pages are used again, but a large value needs adjacent ones, so the file can grow
 * past what is in it. Its size is what operators and etcd's alerts compare with the quota.
 */
import { AlarmType } from '../../gen/rpc.ts';
import type { Server, ServerCore } from '../core.ts';

const LOOK_MS = 1000;
/** Between the mark where the alarm is raised, the quota, and the one where it is lifted: a share of the quota, at most so much. */
const DISTANCE_SHARE = 0.1;
const DISTANCE_BYTES_MAX = 64 * 1024 ** 2;
/** Both are shares of the quota. A file above the first is rewritten, if that makes it smaller by the second. */
const FILE_SHARE = 0.8;
const GAIN_SHARE = 0.1;
/** A slow disk copies so much in a second. What is written meanwhile waits in memory, and may not be more than this. */
const COPY_BYTES_PER_SECOND = 100 * 1024 ** 2;
const WAITING_BYTES_MAX = 8 * 1024 ** 2;
/** After a rewrite that failed, on a full disk for instance. */
const RETRY_MS = 10 * 60_000;

export interface QuotaMonitorOptions {
  /** Whether the alarm is lifted; otherwise a person does it, as with etcd. */
  readonly liftsAlarm: boolean;
  /** Rewrites the database file without its free pages. */
  readonly rewrite: () => Promise<void>;
}

export type QuotaMonitorDeps = Pick<
  Server,
  'core' | 'alarms' | 'backend' | 'clock' | 'cluster' | 'limits' | 'logger' | 'memberId' | 'store' | 'volumes'
>;

export class QuotaMonitor {
  readonly #core: ServerCore;
  readonly #deps: QuotaMonitorDeps;
  readonly #options: QuotaMonitorOptions;
  #cancel: (() => void) | undefined;
  #isBusy = false;
  /** What clients had put by the last look. */
  #putBytes = 0;
  #rewriteAgainMs = -Infinity;

  constructor(deps: QuotaMonitorDeps, options: QuotaMonitorOptions) {
    this.#core = deps.core;
    this.#deps = deps;
    this.#options = options;
  }

  start(): void {
    this.#deps.volumes?.refresh();
    this.#cancel = this.#deps.clock.after(LOOK_MS, () => {
      this.start();
      if (!this.#isBusy) void this.#look();
    });
  }

  stop(): void {
    this.#cancel?.();
  }

  async #look(): Promise<void> {
    const { store, logger } = this.#deps;
    const writtenBytes = store.totals.putBytes - this.#putBytes;
    this.#putBytes = store.totals.putBytes;
    this.#isBusy = true;
    try {
      for (const id of this.#liftable()) {
        // Where somebody else was first, it may be only for a moment, and the alarm comes back.
        if (!(await this.#core.clearNoSpaceAlarm(id))) continue;
        this.#core.raisedNoSpace.delete(id);
        logger.info('there is room again: lifted the alarm', { alarm: 'NOSPACE', member: id.toString(16) });
      }
      if (this.#isWorthRewriting(writtenBytes)) await this.#rewrite();
    } catch (error) {
      // Without a leader, for instance. The next look comes soon.
      logger.warn('failed to make room', { error: String(error) });
    } finally {
      this.#isBusy = false;
    }
  }

  /** Whose alarms are to be lifted now. */
  #liftable(): bigint[] {
    const { alarms, limits } = this.#deps;
    if (!this.#options.liftsAlarm) return [];
    const raised = alarms.list(AlarmType.NOSPACE).map(({ memberID }) => memberID);
    const found = raised.filter((id) => this.#mayLift(id));
    const distance = Math.min(limits.quotaBytes * DISTANCE_SHARE, DISTANCE_BYTES_MAX);
    return found.length > 0 && this.#core.hasRoom(distance) ? found : [];
  }

  /**
   * Each member decides about its own. One that was removed cannot any more, nor one of the cluster that a restored snapshot comes from: every
   * member lifts theirs, because an etcd that leads would not.
   */
  #mayLift(id: bigint): boolean {
    const { cluster, memberId } = this.#deps;
    if (cluster.isRemoved(id)) return true;
    return this.#core.raisedNoSpace.has(id) && (id === memberId || cluster.member(id) === undefined);
  }

  /** `writtenBytes`: in the time of one look. */
  #isWorthRewriting(writtenBytes: number): boolean {
    const { backend, limits, clock } = this.#deps;
    const { quotaBytes } = limits;
    if (backend.sizeBytes() < quotaBytes * FILE_SHARE || clock.monotonicMs() < this.#rewriteAgainMs) return false;
    const usedBytes = backend.sizeInUseBytes();
    if (backend.sizeBytes() - usedBytes < quotaBytes * GAIN_SHARE) return false;
    const looks = (1000 / LOOK_MS) * (1 + usedBytes / COPY_BYTES_PER_SECOND);
    return writtenBytes * looks <= WAITING_BYTES_MAX;
  }

  async #rewrite(): Promise<void> {
    const { clock } = this.#deps;
    this.#rewriteAgainMs = clock.monotonicMs() + RETRY_MS;
    await this.#options.rewrite();
    this.#rewriteAgainMs = -Infinity;
  }
}
