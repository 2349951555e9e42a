import { afterAll, beforeAll, expect, test } from 'vitest';
import { Code } from '#core/base/etcd-error.ts';
import { ALL_SERVICES } from '#core/gen/services.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient, RpcError } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

/** Long enough for a response. A call that times out waiting for more input also counts as served. */
const TIMEOUT_MS = 1000;

let server: ServerProcess;
let client: RawClient;

withBundleForFile();
beforeAll(async () => {
  server = await startQuorate();
  client = new RawClient(server.endpoint);
});
afterAll(async () => {
  client.close();
  await server.stop();
});

async function codeOf(path: string): Promise<number> {
  try {
    await client.unaryBytes(path, new Uint8Array(0), { timeoutMs: TIMEOUT_MS });
    return Code.OK;
  } catch (error) {
    if (error instanceof RpcError) return error.code;
    throw error;
  }
}

test('no RPC declared in proto/ returns Unimplemented', async () => {
  const paths = ALL_SERVICES.flatMap(({ methods }) => Object.values(methods).map(({ path }) => path));
  const codes = await Promise.all(paths.map(async (path) => [path, await codeOf(path)] as const));
  expect(codes.filter(([, code]) => code === Code.Unimplemented)).toEqual([]);
  expect(await codeOf('/etcdserverpb.KV/None')).toBe(Code.Unimplemented);
});
