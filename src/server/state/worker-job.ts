/** A task that another thread does, over the state of the moment in which the job is made. */
import { must } from '../../base/assert.ts';
import { messageOf } from '../../base/thrown.ts';
import type { HashKv } from '../../mvcc/hash-kv.ts';
import type { Layer } from '../../mvcc/layer.ts';
import { type PackedLayer, packLayer } from '../../mvcc/packed-layer.ts';
import { type Job, type Work, WorkJob } from '../../ports/job.ts';
import type { Server } from '../core.ts';
import type { WorkerTask, PinnedBackend, TaskResults } from './readers.ts';

export type WorkerJobDeps = Pick<Server, 'jobs' | 'logger' | 'readers' | 'store'>;

type Answer<T extends WorkerTask> = TaskResults[T['kind']];

export class WorkerJob<T extends WorkerTask> implements Job<Answer<T>> {
  readonly #logger: Server['logger'];
  readonly #task: T;
  /** Does the same on this thread, where nobody else can. Its pin keeps the layers from being written to until then. */
  readonly #local: Job<Answer<T>>;
  #isLocal: boolean;
  readonly #held: PinnedBackend | undefined;
  /** undefined: they are packed, and with the other thread. */
  #packing: WorkJob<readonly PackedLayer[]> | undefined;
  #outcome: { readonly answer: Answer<T> } | { readonly error: unknown } | undefined;

  constructor({ logger, readers, store }: Omit<WorkerJobDeps, 'jobs'>, task: T, local: Job<Answer<T>>) {
    this.#logger = logger;
    this.#task = task;
    this.#local = local;
    this.#held = holdIfLarge({ readers, store });
    this.#isLocal = this.#held === undefined;
    this.#packing = new WorkJob(packLayers(store.layers));
  }

  /** There is nothing to do here until the other thread has done its part. */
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
    if ('answer' in this.#outcome) return true;
    this.#logger.error('a thread did not do its task to the end; it is done again', {
      task: this.#task.kind,
      error: messageOf(this.#outcome.error),
    });
    this.#isLocal = true;
    return false;
  }

  result(): Answer<T> {
    if (this.#isLocal) return this.#local.result();
    return (must(this.#outcome, 'outcome of a task') as { readonly answer: Answer<T> }).answer;
  }

  close(): void {
    this.#local.close();
    this.#held?.release();
  }

  #start(layers: readonly PackedLayer[]): void {
    this.#packing = undefined;
    must(this.#held, 'held backend')
      .run(layers, this.#task)
      .then(
        (answer) => {
          this.#outcome = { answer };
        },
        (error: unknown) => {
          this.#outcome = { error };
        },
      );
  }
}

/** undefined: there is too little to be worth a thread, or none can. */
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
    // Fixes what is hashed; some hashes are known.
    if (local.step(0)) return jobs.run(local);
  } catch (error) {
    local.close();
    throw error;
  }
  const { currentRev, compactRev } = store;
  const job = new WorkerJob(deps, { kind: 'hashKv', revision, currentRev, compactRev }, local);
  return jobs.run(job, () => job.isBlocked);
}
