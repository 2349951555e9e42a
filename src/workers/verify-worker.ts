/** Entry point of the thread that verifies one commit of the database, and then the WAL. */
import { constants, getPriority, setPriority } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { WorkJob, type Work } from '../ports/job.ts';
import type { Finding } from '../ports/verifier.ts';
import { verifyPages } from '../storage/database/verify.ts';
import { scrubWal } from '../storage/wal/scrub.ts';
import type { VerifyTask } from './verify-thread.ts';

/** The bytes read between two pauses. */
const STEP_BYTES = 128 * 1024;
/** Leaves the thread about 10% of a contended core, which is what the default rate needs. */
const NICE_INCREMENT = 10;

const { pages, wal, cancelled, bytesPerSecond = Infinity } = workerData as VerifyTask;

function* verify(): Work<Finding | undefined> {
  return (yield* verifyPages(pages)) ?? (wal && (yield* scrubWal({ ...wal, fs: new NodeFileSystem() })));
}

/** Lets requests have the CPU first. Only Linux keeps a priority per thread. */
function lowerPriority(): void {
  if (process.platform !== 'linux') return;
  try {
    setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
  } catch {
    // A sandbox may forbid the call, and the scrub must run anyway.
  }
}

if (bytesPerSecond < Infinity) lowerPriority();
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
