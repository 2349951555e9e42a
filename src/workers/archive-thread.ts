/**
 * An Archive that works on its own thread. Each object needs compression, checksums, and a dozen file system calls or
 * requests. On the main thread, that work would delay client requests every second.
 */
import { ReadableStream } from 'node:stream/web';
import type { Transferable, Worker } from 'node:worker_threads';
import { asError } from '../base/thrown.ts';
import { startWorker } from '../platform/start-worker.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { Archive, Content } from '../backup/archive.ts';
import type { MergePeriods, MergeResult, Remains, RemovalRules } from '../backup/housekeeping.ts';
import type { GenerationName } from '../backup/names.ts';
import type { ArchiveCall, ArchiveResult, ArchiveTask, FromArchive, ToArchive } from './archive-messages.ts';
import type { Generation } from '../backup/catalog.ts';

interface Waiting {
  readonly resolve: (result: ArchiveResult) => void;
  readonly reject: (error: Error) => void;
}

export class ArchiveThread implements Archive {
  readonly #task: ArchiveTask;
  /** Undefined after the thread has exited. The next call starts a new one. */
  #worker: Worker | undefined;
  readonly #waiting = new Map<number, Waiting>();
  #nextId = 0;

  /** Rejects if the URL is not valid for any store. */
  static async open(task: ArchiveTask): Promise<ArchiveThread> {
    const thread = new ArchiveThread(task);
    await thread.#nextResult(thread.#start());
    return thread;
  }

  private constructor(task: ArchiveTask) {
    this.#task = task;
  }

  async list(signal: AbortSignal): Promise<Generation[]> {
    return (await this.#call({ kind: 'list' }, [], signal)) as Generation[];
  }

  async write(name: string, content: Content, signal: AbortSignal): Promise<number> {
    const isStream = Symbol.asyncIterator in content;
    const sent = isStream ? ReadableStream.from<Uint8Array>(content) : content;
    const moved = isStream ? [sent as ReadableStream] : content.map(({ buffer }) => buffer as ArrayBuffer);
    return (await this.#call({ kind: 'write', name, content: sent }, moved, signal)) as number;
  }

  async removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains> {
    return (await this.#call({ kind: 'remove old', own, rules }, [], signal)) as Remains;
  }

  async merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult> {
    return (await this.#call({ kind: 'merge', own, rules }, [], signal)) as MergeResult;
  }

  async device(signal: AbortSignal): Promise<number | undefined> {
    return (await this.#call({ kind: 'device' }, [], signal)) as number | undefined;
  }

  async close(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined) return;
    await this.#call({ kind: 'close' }, []);
    this.#rejectAll(new Error('the backup is closed'));
    // Not awaited: if a file system call hangs, the thread cannot exit until it returns.
    void worker.terminate();
  }

  /**
   * `moved` lists the objects in the call that are transferred rather than copied. This thread can no longer use them.
   */
  async #call(call: ArchiveCall, moved: Transferable[], signal?: AbortSignal): Promise<ArchiveResult> {
    signal?.throwIfAborted();
    const worker = this.#worker ?? this.#start();
    const post = (message: ToArchive, sent: Transferable[] = []): void => worker.postMessage(message, sent);
    const id = this.#nextId;
    const result = this.#nextResult(worker);
    const abort = (): void => {
      const reason = asError(signal?.reason);
      this.#take(id)?.reject(reason);
      post({ id, abort: reason.message });
    };
    signal?.addEventListener('abort', abort, { once: true });
    try {
      post({ id, call }, moved);
      return await result;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  }

  #start(): Worker {
    const worker = startWorker(workerUrl(import.meta.url, './archive-worker.ts'), { workerData: this.#task });
    worker.on('message', (message: FromArchive) => {
      const waiting = this.#take(message.id);
      if ('error' in message) waiting?.reject(new Error(message.error));
      else waiting?.resolve(message.result);
    });
    const end = (why: Error): void => {
      if (this.#worker !== worker) return;
      this.#worker = undefined;
      this.#rejectAll(why);
    };
    worker.on('error', (error) => end(asError(error)));
    worker.on('exit', () => end(new Error('the thread that writes the backup has ended')));
    this.#worker = worker;
    return worker;
  }

  /** Allocates the next call ID and returns a promise of that call's result. */
  #nextResult(worker: Worker): Promise<ArchiveResult> {
    const id = this.#nextId++;
    worker.ref();
    return new Promise((resolve, reject) => void this.#waiting.set(id, { resolve, reject }));
  }

  #rejectAll(why: Error): void {
    for (const id of this.#waiting.keys()) this.#take(id)?.reject(why);
  }

  /** Removes a pending call. Returns undefined if it was aborted. */
  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    // The thread keeps the process alive only while a call is pending.
    if (this.#waiting.size === 0) this.#worker?.unref();
    return waiting;
  }
}
