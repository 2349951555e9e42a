/**
 * A thread of standstill.ts. It polls the clock for `workerData` ms, and posts the longest gap between two reads, in
 * ms.
 */
import { parentPort, workerData } from 'node:worker_threads';

const endMs = performance.now() + (workerData as number);
let longestMs = 0;
for (let lastMs = performance.now(); lastMs < endMs;) {
  const nowMs = performance.now();
  if (nowMs - lastMs > longestMs) longestMs = nowMs - lastMs;
  lastMs = nowMs;
}
// oxlint-disable-next-line unicorn/require-post-message-target-origin -- A MessagePort has no origin.
parentPort?.postMessage(longestMs);
