/**
 * Runs the gateway's clients on a thread of their own. Beside thousands of other calls, they would read a few times per
 * second, which is below the rate that docs/limits.md requires over HTTP/1.1.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { parentPort, workerData } from 'node:worker_threads';
import { GatewayConnection, OK, RETRY_MS } from './clients.ts';

export interface GatewayLoad {
  readonly clients: number;
  readonly path: string;
  readonly body: Uint8Array;
}

const { url, ca, clients, path, body } = workerData as GatewayLoad & { url: string; ca: string | undefined };
const secureContext = ca === undefined ? undefined : createSecureContext({ ca });

async function repeat(connection: GatewayConnection): Promise<void> {
  for (;;) {
    const status = await connection.call(path, body);
    parentPort?.postMessage(status, []);
    if (status !== OK) await sleep(RETRY_MS);
  }
}

for (let i = 0; i < clients; i++) void repeat(new GatewayConnection({ url, secureContext }));
