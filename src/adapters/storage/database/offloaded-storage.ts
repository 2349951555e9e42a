/**
 * Sends storage work to a thread, and turns each of its failures into "do it on the main thread". Only the main thread
 * decides that data is damaged, from what it has read itself.
 */
import { copyBytes } from '#core/base/bytes.ts';
import { messageOf } from '#core/base/thrown.ts';
import { type CompactionScan, type ScanResult, unpackDeadVersions } from '#core/mvcc/compaction-scan.ts';
import { type Work, runWithPauses } from '#core/ports/job.ts';
import type { LimitedLogger } from '#server/limited-logger.ts';
import type { StorageWorker } from '#server/state/storage-worker.ts';
import type { RewriteRequest, RewriteResult } from './commit-plan.ts';
import type { BlockRewriter } from './database.ts';
import { type StorageResult, type StorageResults, type StorageTask, prefetchTask } from './storage-tasks.ts';

/** Bytes packed per event-loop iteration: about 1 ms. */
const PACKED_BYTES_PER_SLICE = 512 * 1024;

/** A real thread, or the simulator's. */
export interface TaskThread {
  /** See StorageWorker. */
  readonly isCold: boolean;
  /** How many rows a compaction's scan covers per task. */
  readonly scanRows: number;
  /** Whether the thread takes tasks. If not, this may start it. */
  isReady(): boolean;
  /** Runs the task on the newest commit, and keeps that commit readable until the promise settles. */
  run(task: StorageTask): Promise<StorageResult>;
  /** Resolves in the main thread's next event-loop iteration. */
  nextIteration(): Promise<unknown>;
  /** Rejects the running tasks, and all later ones. */
  stop(): Promise<void>;
}

export class OffloadedStorage implements StorageWorker, BlockRewriter {
  readonly #thread: TaskThread;
  readonly #logger: LimitedLogger;
  #isStopped = false;

  constructor(thread: TaskThread, logger: LimitedLogger) {
    this.#thread = thread;
    this.#logger = logger;
  }

  get isCold(): boolean {
    return this.#thread.isCold;
  }

  /** With cached pages, copying the rows there and back costs the main thread as much as rewriting the blocks. */
  rewrite(packing: Work<RewriteRequest>): Promise<RewriteResult | undefined> | undefined {
    if (!this.isCold || !this.#isReady()) return undefined;
    const packed = runWithPauses(packing, PACKED_BYTES_PER_SLICE, () => this.#thread.nextIteration());
    return packed.then((request) => this.#run({ kind: 'rewrite', ...request }));
  }

  scanCompaction({ from, to, position }: CompactionScan): Promise<ScanResult | undefined> | undefined {
    const task = { kind: 'scan', from, to, position: copyBytes(position), rowsMax: this.#thread.scanRows } as const;
    return this.#run(task)?.then((result) => result && { dead: unpackDeadVersions(result.rows), next: result.next });
  }

  prefetch(keys: readonly Uint8Array[]): Promise<unknown> | undefined {
    return this.#run(prefetchTask(keys));
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#thread.stop();
  }

  #isReady(): boolean {
    return !this.#isStopped && this.#thread.isReady();
  }

  #run<T extends StorageTask>(task: T): Promise<StorageResults[T['kind']] | undefined> | undefined {
    if (!this.#isReady()) return undefined;
    return (this.#thread.run(task) as Promise<StorageResults[T['kind']]>).catch((error: unknown): undefined => {
      if (this.#isStopped) return;
      const fields = { task: task.kind, error: messageOf(error) };
      this.#logger.warn('the storage thread failed; continuing on the main thread', fields);
    });
  }
}
