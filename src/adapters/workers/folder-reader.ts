/**
 * Reads a backup's folder through a child process. Unlike a thread, that can have another user's rights, and a command
 * can exit while it hangs on a dead mount.
 */
import type { ChildProcess } from 'node:child_process';
import { codeOf } from '#core/base/thrown.ts';
import { abortable } from '#server/sleep.ts';
import { ObjectMissing } from '../backup/object-store.ts';
import type { ListCall, ObjectStore, StoreCall, StoredObject } from '../backup/object-store.ts';
import { startProcess } from '../platform/start-process.ts';
import { decodeError, type FromWorker } from '../platform/worker-protocol.ts';
import type { Account, FolderApi, FolderChunk } from './folder-worker.ts';

/** Silence is counted in ticks, so that the caller's own synchronous work cannot use up the timeout. */
const IDLE_TICKS = 10;

export interface FolderReaderOptions {
  /** What this account cannot read, such as root's copy of a backup, is read with the caller's own rights. */
  readonly account?: Account | undefined;
  /** After this long without a response, all calls fail. By default, they wait. */
  readonly idleMs?: number | undefined;
}

export class FolderReader implements ObjectStore {
  readonly #url: string;
  readonly #options: FolderReaderOptions;
  readonly #first: FolderProcess;
  #own: FolderProcess | undefined;

  constructor(url: string, options: FolderReaderOptions) {
    this.#url = url;
    this.#options = options;
    this.#first = new FolderProcess(url, options);
  }

  async *list(prefix: string, call: ListCall): AsyncGenerator<StoredObject> {
    yield* (await this.#call({ kind: 'list', prefix }, call)) as StoredObject[];
  }

  async *read(name: string, call: StoreCall): AsyncGenerator<Uint8Array> {
    for (let offset = 0; ;) {
      const { bytes, isLast } = (await this.#call({ kind: 'read', name, offset }, call).catch((error: unknown) => {
        throw codeOf(error) === 'ENOENT' ? new ObjectMissing(name) : error;
      })) as FolderChunk;
      offset += bytes.length;
      yield bytes;
      if (isLast) return;
    }
  }

  async exists(call: StoreCall): Promise<boolean> {
    return (await this.#call({ kind: 'exists' }, call)) === true;
  }

  create(): Promise<never> {
    return Promise.reject(new Error(`${this.#url} is open only for reading`));
  }

  remove(): Promise<never> {
    return this.create();
  }

  close(): Promise<void> {
    for (const each of [this.#first, this.#own]) each?.end(new Error(`${this.#url} is closed`));
    return Promise.resolve();
  }

  async #call(request: FolderApi['request'], call: ListCall): Promise<FolderApi['result']> {
    const { account, idleMs } = this.#options;
    try {
      return await this.#first.call(request, call);
    } catch (error) {
      if (account === undefined || this.#first.hasEnded || call.signal.aborted) throw error;
      this.#own ??= new FolderProcess(this.#url, { idleMs });
      return this.#own.call(request, call).catch((own: unknown) => {
        throw codeOf(own) === 'EACCES' ? error : own;
      });
    }
  }
}

class FolderProcess {
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, PromiseWithResolvers<FolderApi['result']> & ListCall>();
  readonly #timer: NodeJS.Timeout | undefined;
  #nextId = 1;
  #silentTicks = 0;
  #endReason: Error | undefined;

  constructor(url: string, { account, idleMs }: FolderReaderOptions) {
    this.#child = startProcess(import.meta.url, './folder-worker.ts', JSON.stringify({ url, account }))
      .on('message', (message: Exclude<FromWorker<FolderApi>, string>) => this.#receive(message))
      .on('error', (error) => this.end(error))
      .on('exit', (code, signal) => this.end(new Error(`the process that reads ${url} has ended (${signal ?? code})`)));
    if (idleMs === undefined) return;
    this.#timer = setInterval(() => {
      if (this.#pending.size > 0 && ++this.#silentTicks >= IDLE_TICKS)
        this.end(new Error(`${url} has not responded for ${idleMs / 1000} s: check its mount`));
    }, idleMs / IDLE_TICKS);
  }

  get hasEnded(): boolean {
    return this.#endReason !== undefined;
  }

  async call(request: FolderApi['request'], call: ListCall): Promise<FolderApi['result']> {
    call.signal.throwIfAborted();
    if (this.#endReason !== undefined) throw this.#endReason;
    const id = this.#nextId++;
    const pending = { ...Promise.withResolvers<FolderApi['result']>(), ...call };
    this.#pending.set(id, pending);
    this.#child.send({ id, request });
    return abortable(pending.promise, call.signal).finally(() => this.#pending.delete(id));
  }

  /** Does not wait, because some file systems delay even SIGKILL. */
  end(reason: Error): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = reason;
    clearInterval(this.#timer);
    for (const { reject } of this.#pending.values()) reject(reason);
    this.#child.kill('SIGKILL');
  }

  #receive(message: Exclude<FromWorker<FolderApi>, string>): void {
    this.#silentTicks = 0;
    const pending = this.#pending.get(message.id);
    if ('progress' in message) pending?.onProgress?.();
    else if ('error' in message) pending?.reject(decodeError(message.error));
    else pending?.resolve(message.result);
  }
}
