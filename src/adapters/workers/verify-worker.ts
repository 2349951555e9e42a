/** Entry point of the thread that verifies one commit of the database, and then the WAL. */
import { constants, getPriority, setPriority } from 'node:os';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { serveCalls } from '../platform/worker-server.ts';
import { runWithPauses, type Work } from '#core/ports/job.ts';
import type { Finding } from '#core/ports/verifier.ts';
import { verifyFile, verifyPages } from '../storage/database/verify.ts';
import { scrubWal } from '../storage/wal/scrub.ts';
import type { VerifyApi } from './verify-thread.ts';

/** The bytes read between two pauses. */
const STEP_BYTES = 128 * 1024;
/** Leaves the thread about 10% of a contended core, which is what the default rate needs. */
const NICE_INCREMENT = 10;

/** Lets requests have the CPU first. Only Linux keeps a priority per thread. */
function lowerPriority(): void {
  if (process.platform !== 'linux') return;
  try {
    setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
  } catch {
    // A sandbox may forbid the call, and the scrub must run anyway.
  }
}

function runAtRate(
  work: Work<Finding | undefined>,
  bytesPerSecond: number,
  signal: AbortSignal,
): Promise<Finding | undefined> {
  const stepMs = (1000 * STEP_BYTES) / bytesPerSecond;
  let dueMs = performance.now();
  return runWithPauses(work, STEP_BYTES, async () => {
    const nowMs = performance.now();
    dueMs = Math.max(dueMs + stepMs, nowMs);
    // An aborted sleep rejects with a generic error, and the caller should get its own reason.
    await (dueMs > nowMs ? sleep(dueMs - nowMs, undefined, { signal }).catch(() => {}) : nextIteration());
    signal.throwIfAborted();
  });
}

serveCalls<VerifyApi>(async ({ pages, wal, bytesPerSecond = Infinity, speedUp = 1 }, call) => {
  const isPaced = bytesPerSecond < Infinity;
  if (isPaced && speedUp === 1) lowerPriority();
  const database = typeof pages === 'string' ? verifyFile(pages) : verifyPages(pages);
  const finding = await runAtRate(database, bytesPerSecond * speedUp, call.signal);
  if (finding !== undefined || wal === undefined) return finding;
  call.report('unpinned');
  if (isPaced && speedUp > 1) lowerPriority();
  return runAtRate(scrubWal({ ...wal, fs: new NodeFileSystem() }), bytesPerSecond, call.signal);
});
