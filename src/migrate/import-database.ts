/** Builds a database from another on a worker thread, so that the process keeps serving meanwhile. */
import { asError } from '../base/thrown.ts';
import type { Backend } from '../mvcc/backend.ts';
import { startWorker } from '../platform/start-worker.ts';
import { workerUrl } from '../platform/worker-url.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { DatabaseError } from '../storage/bbolt/database-error.ts';
import type { FillProgress } from '../storage/bbolt/fill-database.ts';
import { fillFromSource, type ImportSource } from './import-source.ts';

export interface ImportTask extends ImportSource {
  /** Path of the new LMDB file. It must not exist. */
  readonly target: string;
}

export interface ImportOptions extends ImportTask {
  readonly onProgress?: FillProgress | undefined;
  /** The import rejects soon after an abort. The caller must remove the partial file. */
  readonly signal?: AbortSignal | undefined;
}

/** Messages from the worker thread. */
export type ImportMessage =
  | { readonly doneShare: number }
  | { readonly isDone: boolean }
  | { readonly error: string; readonly isDamage: boolean; readonly isDiskFull: boolean };

/**
 * Resolves when the file is complete and durable; its name is durable when the caller has synced the directory. Rejects with
 * DatabaseError if the source is damaged.
 */
export type ImportDatabase = (options: ImportOptions) => Promise<void>;

/** The thread's young generation can be larger than the server's, because its garbage collections delay no request. */
const YOUNG_MEGABYTES = 32;

export function importInThread({ source, format, target, onProgress, signal }: ImportOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const workerData: ImportTask = { source, format, target };
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MEGABYTES };
    const worker = startWorker(workerUrl(import.meta.url, './import-worker.ts'), { workerData, resourceLimits });
    // oxlint-disable-next-line unicorn/require-post-message-target-origin
    const cancel = (): void => worker.postMessage('cancel');
    signal?.addEventListener('abort', cancel);
    if (signal?.aborted === true) cancel();
    let outcome: Error | 'done' | undefined;
    worker.on('message', (message: ImportMessage) => {
      if ('doneShare' in message) onProgress?.(message.doneShare);
      else if ('isDone' in message)
        outcome = message.isDone ? 'done' : new Error('the conversion of the database was cancelled');
      else outcome = errorFrom(message);
    });
    worker.on('error', (error) => {
      outcome ??= asError(error);
    });
    // Settle only on exit: until then the thread may have the file open.
    worker.on('exit', () => {
      signal?.removeEventListener('abort', cancel);
      if (outcome === 'done') resolve();
      else reject(outcome ?? new Error('the worker thread that converts the database exited early'));
    });
  });
}

/** Reconstructs an error of the thread from the fields of its message. */
function errorFrom({ error, isDamage, isDiskFull }: Extract<ImportMessage, { readonly error: string }>): Error {
  if (isDamage) return new DatabaseError(error);
  return isDiskFull ? Object.assign(new Error(error), { code: 'ENOSPC' }) : new Error(error);
}

/** Imports on the calling thread, for the simulator and for offline commands. */
export function importHere(files: FileSystem, openBackend: (path: string) => Backend): ImportDatabase {
  return async (options) => {
    const backend = openBackend(options.target);
    try {
      await fillFromSource(files, options, backend, (share) => {
        options.signal?.throwIfAborted();
        options.onProgress?.(share);
      });
    } finally {
      backend.close();
    }
  };
}
