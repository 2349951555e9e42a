/** The Maintenance service: alarms, status, hashes and defragmentation. */
import type { CopyCheck } from '#core/mvcc/backend.ts';
import { composed } from '#core/apply/proposal.ts';
import { diskStalled, etcdError, walDeleted } from '#core/base/etcd-error.ts';
import {
  AlarmAction,
  AlarmType,
  type AlarmRequest,
  type AlarmResponseInit,
  type HashKVResponseInit,
  type HashResponseInit,
  type StatusResponseInit,
} from '#core/gen/rpc.ts';
import { storageVersionOf } from '#core/membership/versions.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { Gauge, Histogram } from '#core/ports/metrics.ts';
import type { Caller } from '../callers/caller.ts';
import { FairSemaphore } from '../callers/fair-semaphore.ts';
import type { Server, ServerCore } from '../core.ts';
import { hashKv } from '../state/worker-job.ts';
import type { Flusher } from '../state/flusher.ts';

/** Each running hash pins a state, and takes turns from the large reads. About 2,000 more may wait. */
const HASH_LIMITS = { slots: 4, waitingBytesMax: 4 * 1024 ** 2 };

/** Durations are in seconds, and cover successful calls only. */
export interface MaintenanceMetrics {
  readonly hashDuration: Histogram;
  readonly hashRevDuration: Histogram;
  readonly backendDefragDuration: Histogram;
  readonly defragInflight: Gauge;
}

export type MaintenanceApiDeps = Pick<
  Server,
  | 'core'
  | 'alarms'
  | 'applyLoop'
  | 'disk'
  | 'auth'
  | 'authenticator'
  | 'backend'
  | 'clock'
  | 'cluster'
  | 'jobs'
  | 'limits'
  | 'logger'
  | 'memberId'
  | 'node'
  | 'readers'
  | 'serverVersion'
  | 'store'
>;

export class MaintenanceApi {
  readonly #core: ServerCore;
  readonly #deps: MaintenanceApiDeps;
  readonly #flusher: Flusher;
  readonly #hashSlots: FairSemaphore;
  readonly #metrics: MaintenanceMetrics | undefined;
  readonly #checkCopy: CopyCheck | undefined;
  /** Called with true when a client's defragmentation begins, and with false when it ends. */
  onDefragment: (isRunning: boolean) => void = () => {};
  /** One defragmentation runs at a time. All requests that arrive meanwhile share the next one. */
  #defragmenting: Promise<void> = Promise.resolve();
  #nextDefragment: Promise<void> | undefined;

  constructor(deps: MaintenanceApiDeps, flusher: Flusher, metrics?: MaintenanceMetrics, checkCopy?: CopyCheck) {
    this.#checkCopy = checkCopy;
    this.#core = deps.core;
    this.#deps = deps;
    this.#metrics = metrics;
    this.#flusher = flusher;
    this.#hashSlots = new FairSemaphore({ ...HASH_LIMITS, nowMs: () => deps.clock.monotonicMs() });
  }

  /**
   * All three actions go through the log, including GET. Any user may list alarms; raising and clearing require root.
   */
  async alarm(caller: Caller, request: AlarmRequest): Promise<AlarmResponseInit> {
    const { authenticator } = this.#deps;
    if (request.action === AlarmAction.GET) await authenticator.requireUser(caller);
    else await authenticator.requireAdmin(caller);
    return this.#core.propose(caller, composed<'alarm'>({ alarm: request }));
  }

  /** Any authenticated user may call it. */
  status(caller: Caller): StatusResponseInit | Promise<StatusResponseInit> {
    const { auth, authenticator } = this.#deps;
    return auth.enabled ? authenticator.requireUser(caller).then(() => this.ownStatus()) : this.ownStatus();
  }

  /** Like status(), without the permission check. */
  ownStatus(): StatusResponseInit {
    const { store, node, applyLoop, backend, limits, memberId, cluster, serverVersion } = this.#deps;
    const { isEnabled: enabled, targetVersion } = cluster.downgrade;
    return {
      header: this.#core.header(store.currentRev),
      version: serverVersion,
      dbSize: backend.sizeBytes(),
      leader: node.leader,
      raftIndex: node.commitIndex,
      raftTerm: node.term,
      raftAppliedIndex: applyLoop.appliedIndex,
      errors: this.#errors(),
      dbSizeInUse: backend.sizeInUseBytes(),
      isLearner: cluster.member(memberId)?.isLearner ?? false,
      storageVersion: storageVersionOf(cluster.version) ?? '',
      dbSizeQuota: Number.isFinite(limits.quotaBytes) ? limits.quotaBytes : 0,
      downgradeInfo: { enabled, targetVersion },
    };
  }

  /** Requires root. */
  async hash(caller: Caller): Promise<HashResponseInit> {
    await this.#deps.authenticator.requireAdmin(caller);
    const { store, jobs } = this.#deps;
    return this.#hashSlots.run(caller, async () => {
      const header = this.#core.header(store.currentRev);
      const { hash } = await this.#timed('hashDuration', () => jobs.run(store.hashJob()));
      return { header, hash };
    });
  }

  /** Requires root. */
  async hashKv(caller: Caller, revision: number): Promise<HashKVResponseInit> {
    await this.#deps.authenticator.requireAdmin(caller);
    return this.#hashSlots.run(caller, async () => {
      const header = this.#core.header(this.#deps.store.currentRev);
      const work = (): Promise<HashKv> => hashKv(this.#deps, revision);
      const { hash, compactRevision, hashRevision } = await this.#timed('hashRevDuration', work);
      return { header, hash, compactRevision, hashRevision };
    });
  }

  /** Rewrites the database file without its free pages. Reads and writes continue; flushes wait. Requires root. */
  async defragment(caller: Caller): Promise<void> {
    await this.#deps.authenticator.requireAdmin(caller);
    this.#nextDefragment ??= this.#afterOtherDefragments(() => {
      this.#nextDefragment = undefined;
      this.onDefragment(true);
      return this.#defragmentNow().finally(() => this.onDefragment(false));
    });
    return this.#nextDefragment;
  }

  /** An automatic defragmentation. It runs on all members at once, so the health service does not report it. */
  rewriteDatabase(): Promise<void> {
    return this.#afterOtherDefragments(() => this.#defragmentNow());
  }

  #afterOtherDefragments(defragment: () => Promise<void>): Promise<void> {
    const result = this.#defragmenting.then(() => {
      this.#metrics?.defragInflight.set(1);
      return this.#timed('backendDefragDuration', defragment).finally(() => this.#metrics?.defragInflight.set(0));
    });
    this.#defragmenting = result.catch(() => {});
    return result;
  }

  async #timed<T>(
    histogram: 'hashDuration' | 'hashRevDuration' | 'backendDefragDuration',
    work: () => Promise<T>,
  ): Promise<T> {
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const result = await work();
    this.#metrics?.[histogram].observe((clock.monotonicMs() - startMs) / 1000);
    return result;
  }

  #defragmentNow(): Promise<void> {
    const { backend, store, logger, clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const before = backend.sizeBytes();
    return new Promise((resolve, reject) => {
      const work = (): void => {
        backend.defragment((error) => {
          // Otherwise the replaced file stays open until the next flush.
          if (error === undefined) store.buffer.refreshBase();
          this.#flusher.release();
          if (error !== undefined) {
            logger.error('failed to defragment', { error: String(error) });
            reject(error);
            return;
          }
          const took = `${Math.round(clock.monotonicMs() - startMs)}ms`;
          logger.info('finished defragmenting', { 'size-before': before, 'size-after': backend.sizeBytes(), took });
          resolve();
        }, this.#checkCopy);
      };
      // If the writes during the copy outgrow the write buffer, abort the defragmentation in their favour.
      const giveUp = (): boolean => backend.abortDefragment?.() === true;
      this.#flusher.flush(() => this.#flusher.hold(work, giveUp));
    });
  }

  /** In Go's text form of the messages, as clients print them. */
  #errors(): string[] {
    const { node, alarms, disk } = this.#deps;
    const errors = node.leader === 0n ? [etcdError('NoLeader').message] : [];
    if (disk.isStalled) errors.push(diskStalled().message);
    if (disk.isWalDeleted) errors.push(walDeleted().message);
    for (const { memberID, alarm } of alarms.list(AlarmType.NONE)) {
      const name = Object.entries(AlarmType).find(([, value]) => value === alarm)?.[0] ?? String(alarm);
      errors.push(`memberID:${memberID} alarm:${name} `);
    }
    return errors;
  }
}
