/**
 * The probes: ordinary clients beside the load, each with a connection of its own. They run apart from it, so that their
 * times do not include the stalls of the thread that plays the load.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { type Parent, runClients } from './client-process.ts';
import { GrpcConnection } from './clients.ts';
import type { Probe, ProbeInput, ProbeMessage } from './probes.ts';

const PROGRESS_MS = 250;

async function repeat(
  { name, member, isSmall, isRouted, path, request, pauseMs }: Probe,
  connection: GrpcConnection,
  parent: Parent<ProbeInput, ProbeMessage>,
): Promise<void> {
  // The first pause lets the load begin.
  await sleep(PROGRESS_MS);
  do {
    const startMs = performance.now();
    const report = (status?: string): void =>
      parent.report({ name, member, isSmall, isRouted, ms: performance.now() - startMs, status });
    const progress = setInterval(report, PROGRESS_MS);
    report(await connection.call(path, request));
    clearInterval(progress);
  } while (await sleep(pauseMs, true, { signal: parent.ending }).catch(() => false));
}

await runClients<ProbeInput, ProbeMessage>(async (parent) => {
  const { probes, greeting, ca } = parent.input;
  const secureContext = ca === undefined ? undefined : createSecureContext({ ca });
  const clients = probes.map((probe) => [probe, new GrpcConnection({ url: probe.url, secureContext })] as const);
  await Promise.all(clients.map(([, connection]) => connection.call(greeting.path, greeting.request)));
  parent.report('connected');
  await Promise.all(clients.map(([probe, connection]) => repeat(probe, connection, parent)));
});
