/**
 * The probes: ordinary clients beside the load, each with a connection of its own. They run on a separate thread, so
 * that their times do not include the stalls of the thread that plays the load.
 *
 * The thread's first message says that all are connected, and ProbeReports follow. A message to the thread ends it,
 * after the calls in progress.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { parentPort, workerData } from 'node:worker_threads';
import { GrpcConnection } from './clients.ts';
import type { Probe, ProbeReport, ProbeThreadData } from './probes.ts';

const PROGRESS_MS = 250;

const { probes, greeting, ca } = workerData as ProbeThreadData;
const secureContext = ca === undefined ? undefined : createSecureContext({ ca });
const ending = new AbortController();
parentPort?.once('message', () => ending.abort());

async function repeat(
  { name, member, isSmall, isRouted, path, request, pauseMs }: Probe,
  connection: GrpcConnection,
): Promise<void> {
  // The first pause lets the load begin.
  await sleep(PROGRESS_MS);
  do {
    const startMs = performance.now();
    const report = (status?: string): void =>
      parentPort?.postMessage(
        { name, member, isSmall, isRouted, ms: performance.now() - startMs, status } satisfies ProbeReport,
        [],
      );
    const progress = setInterval(report, PROGRESS_MS);
    report(await connection.call(path, request));
    clearInterval(progress);
  } while (await sleep(pauseMs, true, { signal: ending.signal }).catch(() => false));
}

const clients = probes.map((probe) => [probe, new GrpcConnection({ url: probe.url, secureContext })] as const);
await Promise.all(clients.map(([, connection]) => connection.call(greeting.path, greeting.request)));
parentPort?.postMessage('connected', []);
await Promise.all(clients.map(([probe, connection]) => repeat(probe, connection)));
// Ends only this thread.
process.exit();
