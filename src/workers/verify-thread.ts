/** The Verifier of a real server. Each check of an open database runs on a thread of its own, which then exits. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { asError } from '../base/thrown.ts';
import { startWorker } from '../platform/start-worker.ts';
import { workerUrl } from '../platform/worker-url.ts';
import { runWithPauses } from '../ports/job.ts';
import type { Finding, Verification, VerifyOptions } from '../ports/verifier.ts';
import type { Verifier } from '../server/integrity/verifier.ts';
import { Database } from '../storage/database/database.ts';
import { findingOf, verifyFile } from '../storage/database/verify.ts';
import { LmdbBackend } from '../storage/lmdb/backend.ts';
import { restoreMetaPage } from '../storage/lmdb/meta-pages.ts';
import type { SharedPages, StoredPages } from '../storage/lmdb/shared-pages.ts';

export interface VerifyTask extends VerifyOptions {
  readonly pages: StoredPages;
  /** Element 0 becomes 1 to cancel the task. */
  readonly cancelled: Int32Array;
}

/** Between two event-loop iterations, in which probes are answered. */
const STEP_BYTES = 4 * 1024 ** 2;
/** A scrub is optional. Under an address-space limit it leaves space for the threads that logins and backups need. */
const HEADROOM_BYTES = 256 * 1024 ** 2;

export const threadVerifier: Verifier = {
  restoreMetaPage,
  verifyFile: (path) => runWithPauses(verifyFile(path), STEP_BYTES, nextIteration),
  begin: (backend, options) => {
    const file = backend instanceof Database ? backend.file : undefined;
    if (!(file instanceof LmdbBackend)) throw new Error('the database is not stored in LMDB');
    try {
      file.checkMetaPages();
    } catch (error) {
      return { result: Promise.resolve(findingOf(error, false)), cancel: () => {} };
    }
    const shared = file.sharePages();
    return shared && verifyInThread(shared, options);
  },
};

function verifyInThread({ pages, close }: SharedPages, options: VerifyOptions): Verification {
  const cancelled = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const workerData: VerifyTask = { ...options, pages, cancelled };
  const result = new Promise<Finding | undefined>((resolve, reject) => {
    const url = workerUrl(import.meta.url, './verify-worker.ts');
    const worker = startWorker(url, { workerData, headroomBytes: HEADROOM_BYTES });
    let settle = (): void => reject(new Error('the verification was cancelled'));
    worker.on('message', (finding: Finding | undefined) => (settle = () => resolve(finding)));
    worker.on('error', (error) => (settle = () => reject(asError(error))));
    // Until it exits, the thread may read the pages.
    worker.on('exit', () => settle());
  });
  const cancel = (): void => {
    Atomics.store(cancelled, 0, 1);
    Atomics.notify(cancelled, 0);
  };
  return { result: result.finally(close), cancel };
}
