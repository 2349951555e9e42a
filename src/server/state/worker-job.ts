/** Runs a task on a worker thread, against the state at the time the job is created. */
import { must } from '#core/base/assert.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { Layer } from '#core/mvcc/layer.ts';
import { type PackedLayer, packLayer } from '#core/mvcc/packed-layer.ts';
import { type Job, type Work, WorkJob } from '#core/ports/job.ts';
import type { Server } from '../core.ts';
import type { WorkerTask, PinnedBackend, TaskResults } from './readers.ts';

export type WorkerJobDeps = Pick<Server, 'jobs' | 'logger' | 'readers' | 'store'>;

type TaskResult<T extends WorkerTask> = TaskResults[T['kind']];

export class WorkerJob<T extends WorkerTask> implements Job<TaskResult<T>> {
  readonly #logger: Server['logger'];
  readonly #task: T;
  /**
   * The same task on the main thread, as a fallback. Its pin also keeps the layers immutable while this job is open.
   */
  readonly #local: Job<TaskResult<T>>;
  #isLocal: boolean;
  readonly #abort = new AbortController();
  readonly #pinned: PinnedBackend | undefined;
  /** undefined once the layers are packed and sent to the worker. */
  #packing: WorkJob<readonly PackedLayer[]> | undefined;
  #outcome: { readonly result: TaskResult<T> } | { readonly error: unknown } | undefined;

  constructor({ logger, readers, store }: Omit<WorkerJobDeps, 'jobs'>, task: T, local: Job<TaskResult<T>>) {
    this.#logger = logger;
    this.#task = task;
    this.#local = local;
    this.#pinned = holdIfLarge({ readers, store });
    this.#isLocal = this.#pinned === undefined;
    this.#packing = new WorkJob(packLayers(store.layers));
  }

  /** Whether the job is waiting for the worker. */
  get isBlocked(): boolean {
    return !this.#isLocal && this.#packing === undefined && this.#outcome === undefined;
  }

  step(units: number): boolean {
    if (this.#isLocal) return this.#local.step(units);
    if (this.#packing !== undefined) {
      if (this.#packing.step(units)) this.#start(this.#packing.result());
      return false;
    }
    if (this.#outcome === undefined) return false;
    if ('result' in this.#outcome) return true;
    this.#logger.error('a reader thread failed to finish its task; retrying on the main thread', {
      task: this.#task.kind,
      error: messageOf(this.#outcome.error),
    });
    this.#isLocal = true;
    return false;
  }

  result(): TaskResult<T> {
    if (this.#isLocal) return this.#local.result();
    return (must(this.#outcome, 'outcome of a task') as { readonly result: TaskResult<T> }).result;
  }

  /** Asks the worker to stop. The caller then takes no further step. */
  abort(): void {
    this.#abort.abort();
  }

  close(): void {
    this.#local.close();
    this.#pinned?.release();
  }

  #start(layers: readonly PackedLayer[]): void {
    this.#packing = undefined;
    must(this.#pinned, 'held backend')
      .run(layers, this.#task, this.#abort.signal)
      .then(
        (result) => {
          this.#outcome = { result };
        },
        (error: unknown) => {
          this.#outcome = { error };
        },
      );
  }
}

/** Pins the backend for a worker. undefined: the store is too small to be worth a thread, or none is available. */
export function holdIfLarge({ readers, store }: Pick<Server, 'readers' | 'store'>): PinnedBackend | undefined {
  return readers !== undefined && store.keyCount > readers.keysMin ? readers.hold() : undefined;
}

export function* packLayers(layers: readonly Layer[]): Work<readonly PackedLayer[]> {
  const packed: PackedLayer[] = [];
  for (const layer of layers) if (layer.rows > 0) packed.push(yield* packLayer(layer));
  return packed;
}

/** HashKV at a revision; 0: the current one. Rejects with Compacted and FutureRev. */
export async function hashKv(deps: WorkerJobDeps, revision: number): Promise<HashKv> {
  const { jobs, store } = deps;
  const local = store.hashKvJob(revision);
  try {
    // An empty step fixes the state to hash, and finishes at once if the hash is already known.
    if (local.step(0)) return jobs.run(local);
  } catch (error) {
    local.close();
    throw error;
  }
  const { currentRev, compactRev } = store;
  const job = new WorkerJob(deps, { kind: 'hashKv', revision, currentRev, compactRev }, local);
  return jobs.run(job, () => job.isBlocked);
}
