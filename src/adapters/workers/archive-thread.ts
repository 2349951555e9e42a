/**
 * An Archive that works on its own thread. Each object needs compression, checksums, and a dozen file system calls or
 * requests. On the main thread, that work would delay client requests every second.
 */
import { ReadableStream } from 'node:stream/web';
import type { Transferable } from 'node:worker_threads';
import { WorkerClient } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Archive, Content } from '../backup/archive.ts';
import type { MergePeriods, MergeResult, Remains, RemovalRules } from '../backup/housekeeping.ts';
import type { Inspection, RestorableState } from '../backup/inspection.ts';
import type { GenerationName } from '../backup/names.ts';
import type { CreateOptions } from '../backup/object-store.ts';
import type { ArchiveApi, ArchiveTask } from './archive-worker.ts';
import type { Generation } from '../backup/catalog.ts';

export class ArchiveThread implements Archive {
  readonly #task: ArchiveTask;
  /** Undefined after the thread has exited. The next call starts a new one. */
  #worker: WorkerClient<ArchiveApi> | undefined;
  #closed: Promise<void> | undefined;

  /** Rejects if the URL is not valid for any store. */
  static async open(task: ArchiveTask, signal?: AbortSignal): Promise<ArchiveThread> {
    const thread = new ArchiveThread(task);
    try {
      await thread.#call({ kind: 'open' }, [], signal);
    } catch (error) {
      void thread.#worker?.terminate();
      throw error;
    }
    return thread;
  }

  private constructor(task: ArchiveTask) {
    this.#task = task;
  }

  async list(signal: AbortSignal): Promise<Generation[]> {
    return (await this.#call({ kind: 'list' }, [], signal)) as Generation[];
  }

  async write(name: string, content: Content, signal: AbortSignal, options?: CreateOptions): Promise<number> {
    const isStream = Symbol.asyncIterator in content;
    const sent = isStream ? ReadableStream.from<Uint8Array>(content) : content;
    const moved = isStream ? [sent as ReadableStream] : content.map(({ buffer }) => buffer as ArrayBuffer);
    return (await this.#call({ kind: 'write', name, content: sent, options }, moved, signal)) as number;
  }

  async has(name: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#call({ kind: 'has', name }, [], signal)) as boolean;
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#call({ kind: 'remove', name }, [], signal);
  }

  async removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains> {
    return (await this.#call({ kind: 'remove old', own, rules }, [], signal)) as Remains;
  }

  async merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult> {
    return (await this.#call({ kind: 'merge', own, rules }, [], signal)) as MergeResult;
  }

  async inspect(written: RestorableState | undefined, signal: AbortSignal): Promise<Inspection> {
    return (await this.#call({ kind: 'inspect', written }, [], signal)) as Inspection;
  }

  async device(signal: AbortSignal): Promise<number | undefined> {
    return (await this.#call({ kind: 'device' }, [], signal)) as number | undefined;
  }

  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined) return;
    await this.#call({ kind: 'close' }, []);
    // Not awaited: if a file system call hangs, the thread cannot exit until it returns.
    void worker.terminate(new Error('the backup is closed'));
  }

  #call(request: ArchiveApi['request'], transfer: Transferable[], signal?: AbortSignal): Promise<unknown> {
    signal?.throwIfAborted();
    if (this.#closed !== undefined) throw new Error('the backup is closed');
    this.#worker ??= new WorkerClient(workerUrl(import.meta.url, './archive-worker.ts'), {
      name: 'backup',
      workerData: this.#task,
      rejectsEarly: true,
      onExit: () => (this.#worker = undefined),
    });
    return this.#worker.call(request, { transfer, signal }).result;
  }
}
