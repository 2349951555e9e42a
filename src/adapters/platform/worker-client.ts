/**
 * The main thread's end of worker-protocol.ts: starts one worker thread and makes calls to it.
 *
 * - Every call settles, even if the thread fails to load, crashes or is terminated.
 * - A call settles only after the thread has responded or exited, even when it is aborted. The caller may then close or
 *   reuse the files and pages that the thread used. `rejectsEarly` gives up this guarantee.
 * - The thread keeps the process alive only while a call is pending or the thread is being terminated.
 */
import type { Transferable, Worker } from 'node:worker_threads';
import { asError } from '#core/base/thrown.ts';
import { startWorker, type StartWorkerOptions } from './start-worker.ts';
import { READY, decodeError, encodeError, type FromWorker, type ToWorker, type WorkerApi } from './worker-protocol.ts';

export interface WorkerClientOptions extends StartWorkerOptions {
  /** Names the thread in error messages. */
  readonly name: string;
  /** An abort or terminate() rejects calls at once. For a thread that may hang, and uses nothing of the caller's. */
  readonly rejectsEarly?: boolean;
  readonly onExit?: (reason: Error) => void;
}

export interface CallOptions<Api extends WorkerApi> {
  /** The objects of the request that are moved instead of copied. */
  readonly transfer?: Transferable[];
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((progress: Api['progress']) => void) | undefined;
}

export interface WorkerCall<Api extends WorkerApi> {
  readonly result: Promise<Api['result']>;
  send(input: Api['input'], transfer?: Transferable[]): void;
}

interface PendingCall<Api extends WorkerApi> extends CallOptions<Api> {
  readonly resolve: (result: Api['result']) => void;
  readonly reject: (error: Error) => void;
  readonly onAbort: () => void;
}

export class WorkerClient<Api extends WorkerApi> {
  readonly #worker: Worker;
  readonly #name: string;
  readonly #rejectsEarly: boolean;
  readonly #pending = new Map<number, PendingCall<Api>>();
  #nextId = 1;
  #isReady = false;
  readonly #started = Promise.withResolvers<void>();
  /** Set once the thread is ending. Pending and later calls reject with it. */
  #endReason: Error | undefined;

  /** Throws if the thread cannot be started. */
  constructor(url: URL, { rejectsEarly = false, onExit, ...options }: WorkerClientOptions) {
    this.#name = options.name;
    this.#rejectsEarly = rejectsEarly;
    this.#worker = startWorker(url, options);
    this.#worker.on('message', (message: FromWorker<Api>) => this.#receive(message));
    this.#worker.on('error', (error) => this.#end(asError(error)));
    this.#worker.on('exit', () => {
      this.#rejectAll(this.#end());
      onExit?.(this.#end());
      this.#started.resolve();
    });
    this.#worker.unref();
  }

  /** The thread has loaded its code. Earlier calls wait for that. */
  get isReady(): boolean {
    return this.#isReady;
  }

  /** Resolves once the thread is ready, or has exited. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  get pendingCalls(): number {
    return this.#pending.size;
  }

  call(request: Api['request'], options: CallOptions<Api> = {}): WorkerCall<Api> {
    const id = this.#nextId++;
    const { signal } = options;
    const onAbort = (): void => {
      this.#post({ id, abort: encodeError(signal?.reason) });
      if (this.#rejectsEarly) this.#take(id)?.reject(asError(signal?.reason));
    };
    const result = new Promise<Api['result']>((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.#endReason !== undefined) throw this.#endReason;
      this.#post({ id, request }, options.transfer);
      this.#pending.set(id, { ...options, resolve, reject, onAbort });
      this.#worker.ref();
      signal?.addEventListener('abort', onAbort);
    });
    return { result, send: (input, transfer) => this.#post({ id, input }, transfer) };
  }

  /** Makes the thread's only call. Settles once the thread has exited. */
  async callOnce(request: Api['request'], options?: CallOptions<Api>): Promise<Api['result']> {
    try {
      return await this.call(request, options).result;
    } finally {
      await this.terminate();
    }
  }

  /** Resolves once the thread has exited, which it cannot do while one of its system calls hangs. */
  async terminate(reason?: Error): Promise<void> {
    const endReason = this.#end(reason);
    if (this.#rejectsEarly) this.#rejectAll(endReason);
    await this.#worker.terminate();
  }

  #post(message: ToWorker<Api>, transfer: Transferable[] = []): void {
    this.#worker.postMessage(message, transfer);
  }

  #receive(message: FromWorker<Api>): void {
    if (message === READY) {
      this.#isReady = true;
      this.#started.resolve();
    } else if ('progress' in message) this.#pending.get(message.id)?.onProgress?.(message.progress);
    else if ('error' in message) this.#take(message.id)?.reject(decodeError(message.error));
    else this.#take(message.id)?.resolve(message.result);
  }

  /** Returns the first reason for which the thread ends. */
  #end(reason?: Error): Error {
    this.#endReason ??= reason ?? new Error(`the ${this.#name} thread has ended`);
    return this.#endReason;
  }

  #rejectAll(reason: Error): void {
    for (const id of this.#pending.keys()) this.#take(id)?.reject(reason);
  }

  /** Removes a pending call. Returns undefined if it was rejected early. */
  #take(id: number): PendingCall<Api> | undefined {
    const call = this.#pending.get(id);
    this.#pending.delete(id);
    call?.signal?.removeEventListener('abort', call.onAbort);
    if (this.#pending.size === 0 && this.#endReason === undefined) this.#worker.unref();
    return call;
  }
}
