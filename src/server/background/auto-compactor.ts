/** Automatic compaction on the leader, as set by --auto-compaction-mode and --auto-compaction-retention. */
import { received } from '#core/apply/proposal.ts';
import { isEtcdError } from '#core/base/etcd-error.ts';
import { goDuration } from '#core/base/go-duration.ts';
import { encodeCompactionRequest } from '#core/gen/rpc.ts';
import type { LogFields } from '#core/ports/logger.ts';
import { compactionSchedule, type AutoCompaction, type CompactionSchedule } from './compaction-schedule.ts';
import type { Server } from '../core.ts';

export type AutoCompactorDeps = Pick<Server, 'core' | 'clock' | 'logger' | 'node' | 'store'>;

/** Resolves once the revision is compacted, by this call or an earlier one. Rejects if another member leads by then. */
export async function compactAsLeader({ core, node }: Pick<Server, 'core' | 'node'>, revision: number): Promise<void> {
  try {
    const compaction = encodeCompactionRequest({ revision, physical: false });
    await core.proposeInternal(received('compaction', compaction), node.term);
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
  }
}

export class AutoCompactor {
  readonly #deps: AutoCompactorDeps;
  readonly #wanted: AutoCompaction;
  #cancel: (() => void) | undefined;
  #isStopped = false;

  constructor(deps: AutoCompactorDeps, wanted: AutoCompaction) {
    this.#deps = deps;
    this.#wanted = wanted;
  }

  start(): void {
    const { clock, store } = this.#deps;
    this.#wait(compactionSchedule(this.#wanted, clock.monotonicMs(), store.currentRev));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  /** Checks never overlap: the next one starts an interval after this one ends. */
  #wait(schedule: CompactionSchedule): void {
    if (this.#isStopped) return;
    this.#cancel = this.#deps.clock.after(schedule.intervalMs, () => {
      void this.#check(schedule).finally(() => this.#wait(schedule));
    });
  }

  async #check(schedule: CompactionSchedule): Promise<void> {
    const { clock, store, node } = this.#deps;
    const target = schedule.due(clock.monotonicMs(), store.currentRev);
    if (target === undefined || !node.isLeader) return;
    if (await this.#compact(target, schedule.intervalMs)) schedule.done(clock.monotonicMs(), target);
  }

  /** Returns whether the revision is now compacted, by this call or earlier by a client. */
  async #compact(revision: number, retryMs: number): Promise<boolean> {
    const { clock, logger } = this.#deps;
    const { mode } = this.#wanted;
    const fields = { revision, ...this.#retention() };
    const startMs = clock.monotonicMs();
    logger.info(`starting auto ${mode} compaction`, fields);
    try {
      await compactAsLeader(this.#deps, revision);
    } catch (error) {
      const retry = { 'retry-interval': goDuration(retryMs), error: String(error) };
      logger.warn(`failed auto ${mode} compaction`, { ...fields, ...retry });
      return false;
    }
    logger.info(`completed auto ${mode} compaction`, { ...fields, took: goDuration(clock.monotonicMs() - startMs) });
    return true;
  }

  #retention(): LogFields {
    return this.#wanted.mode === 'periodic'
      ? { 'compact-period': goDuration(this.#wanted.retentionMs) }
      : { 'revision-compaction-retention': this.#wanted.retentionRevisions };
  }
}
