/** Verifies the database on a worker thread. Each check starts its own thread, because checks are rare. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { WorkerClient, type CallOptions } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import { runWithPauses } from '#core/ports/job.ts';
import type { Finding, Verification, VerifyOptions } from '#core/ports/verifier.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { Database } from '../storage/database/database.ts';
import { findingOf, verifyFile } from '../storage/database/verify.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import { restoreMetaPage } from '../storage/lmdb/meta-pages.ts';
import type { SharedPages, StoredPages } from '../storage/lmdb/shared-pages.ts';

export interface VerifyTask extends VerifyOptions {
  /** A commit of the open database, or the path of a closed one. */
  readonly pages: StoredPages | string;
}

export interface VerifyApi {
  readonly request: VerifyTask;
  readonly result: Finding | undefined;
  /** The thread reads no more pages of the database. */
  readonly progress: 'unpinned';
}

/** Between two event-loop iterations, in which probes are answered. */
const STEP_BYTES = 4 * 1024 ** 2;

export const threadVerifier: Verifier = {
  restoreMetaPage,
  verifyFile: (path, signal) => runWithPauses(verifyFile(path), STEP_BYTES, () => nextIteration(undefined, { signal })),
  begin: (backend, options) => {
    const file = backend instanceof Database ? backend.file : undefined;
    if (!(file instanceof LmdbBackend)) throw new Error('the database is not stored in LMDB');
    let shared: SharedPages | undefined;
    try {
      file.checkMetaPages();
      shared = file.sharePages();
    } catch (error) {
      return { result: Promise.resolve(findingOf(error, false)), cancel: () => {} };
    }
    return shared && verifyShared(shared, options, file.countWrites());
  },
};

function verifyShared({ pages, close }: SharedPages, options: VerifyOptions, writtenBytes: () => number): Verification {
  const abort = new AbortController();
  let isPinned = true;
  const unpin = (): void => {
    if (isPinned) close();
    isPinned = false;
  };
  return {
    result: verifyInThread({ ...options, pages }, { signal: abort.signal, onProgress: unpin }).finally(unpin),
    cancel: () => abort.abort(new Error('the verification was cancelled')),
    writtenBytes: () => (isPinned ? writtenBytes() : 0),
  };
}

/** Checks a closed database without delaying the requests of a running member. */
export function verifyFileInThread(path: string, signal?: AbortSignal): Promise<Finding | undefined> {
  try {
    return startThread().callOnce({ pages: path }, { signal });
  } catch {
    // A limit on threads or on the address space must not prevent a defragmentation.
    return threadVerifier.verifyFile(path, signal);
  }
}

async function verifyInThread(task: VerifyTask, options?: CallOptions<VerifyApi>): Promise<Finding | undefined> {
  return await startThread().callOnce(task, options);
}

function startThread(): WorkerClient<VerifyApi> {
  const url = workerUrl(import.meta.url, './verify-worker.ts');
  return new WorkerClient(url, { name: 'scrub', isOptional: true });
}
