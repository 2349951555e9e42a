/**
 * Runs the gateway's clients apart from the other loads. Beside thousands of other calls, they would read a few times per
 * second, which is below the rate that docs/limits.md requires over HTTP/1.1.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { runClients } from './client-process.ts';
import { GatewayConnection, OK, RETRY_MS } from './clients.ts';

export interface GatewayLoad {
  readonly clients: number;
  readonly path: string;
  readonly body: Uint8Array;
  /** Each client makes one call. Otherwise the clients continue until the round ends. */
  readonly isOnce?: boolean;
}

await runClients<GatewayLoad & { url: string; ca: string | undefined }, string>(({ input, ending, report }) => {
  const { url, ca, clients, path, body, isOnce } = input;
  const secureContext = ca === undefined ? undefined : createSecureContext({ ca });
  const repeat = async (connection: GatewayConnection): Promise<void> => {
    for (;;) {
      const status = await connection.call(path, body);
      report(status);
      if (isOnce === true || ending.aborted) return;
      if (status !== OK) await sleep(RETRY_MS);
    }
  };
  return Promise.all(Array.from({ length: clients }, () => repeat(new GatewayConnection({ url, secureContext }))));
});
