/** Writes the copy of a defragmentation on a worker thread, so that its reads never block the event loop. */
import { spaceNow } from '../platform/volume.ts';
import { WorkerClient } from '../platform/worker-client.ts';
import { workerUrl } from '../platform/worker-url.ts';
import { copyCompact, type CopyTask } from '../storage/lmdb/compact-copy.ts';

export interface CopyApi {
  readonly request: CopyTask;
  readonly result: void;
}

export function copyInThread(task: CopyTask, signal: AbortSignal): Promise<void> {
  let thread: WorkerClient<CopyApi>;
  try {
    thread = new WorkerClient(workerUrl(import.meta.url, './copy-worker.ts'), { name: 'copy' });
  } catch {
    // A limit on threads or on the address space must not prevent a defragmentation.
    return copyCompact(task, signal, spaceNow);
  }
  return thread.callOnce(task, { signal });
}
