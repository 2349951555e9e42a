/** Entry point of the thread that verifies one commit of the database, and then the WAL. */
import { parentPort, workerData } from 'node:worker_threads';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { WorkJob, type Work } from '../ports/job.ts';
import type { Finding } from '../ports/verifier.ts';
import { verifyPages } from '../storage/database/verify.ts';
import { scrubWal } from '../storage/wal/scrub.ts';
import type { VerifyTask } from './verify-thread.ts';

/** The bytes read between two pauses. */
const STEP_BYTES = 128 * 1024;

const { pages, wal, cancelled, bytesPerSecond = Infinity } = workerData as VerifyTask;

function* verify(): Work<Finding | undefined> {
  return (yield* verifyPages(pages)) ?? (wal && (yield* scrubWal({ ...wal, fs: new NodeFileSystem() })));
}

const job = new WorkJob(verify());
const stepMs = (1000 * STEP_BYTES) / bytesPerSecond;
for (let startMs = performance.now(); Atomics.load(cancelled, 0) === 0; startMs = performance.now()) {
  if (job.step(STEP_BYTES)) {
    // oxlint-disable-next-line unicorn/require-post-message-target-origin
    parentPort?.postMessage(job.result());
    break;
  }
  Atomics.wait(cancelled, 0, 0, Math.max(0, startMs + stepMs - performance.now()));
}
job.close();
