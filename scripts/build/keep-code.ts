/**
 * Writes V8's code cache for the bundle, so that even the first start has it: `keep-code.ts <bundle> <program file>`.
 * It must run with the server's Node options, or V8 rejects the cache. It briefly runs a server with requests, because
 * V8 compiles only the functions that are called. Which those are depends on timing; with the further argument
 * `load-only`, it only loads the server's modules.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { encodePutRequest, encodeRangeRequest, encodeTxnRequest } from '#core/gen/rpc.ts';
import { loadProgram } from '../../src/entry/load-program.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { UnaryClient } from '#adapters/rpc/unary-client.ts';

const ROUNDS = 100;

const [, , bundle = '', programFile = '', mode] = process.argv;
const dir = mkdtempSync(join(tmpdir(), 'quorate-build-'));
process.on('exit', () => rmSync(dir, { recursive: true, force: true }));
const url = `http://127.0.0.1:${await freePort()}`;
const flags = {
  'data-dir': join(dir, 'data'),
  'listen-client-urls': url,
  'advertise-client-urls': url,
  'listen-peer-urls': 'http://127.0.0.1:0',
  'initial-advertise-peer-urls': 'http://127.0.0.1:0',
  'initial-cluster': 'default=http://127.0.0.1:0',
  'log-level': 'error',
};
const isLoadOnly = mode === 'load-only';
const args = isLoadOnly ? ['--version'] : Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
process.argv.splice(2, Infinity, ...args);
const { program, keepCodeIfNew } = loadProgram(pathToFileURL(bundle).href, programFile);
await program.command();
if (!isLoadOnly) await useServer();
keepCodeIfNew();
process.exit(0);

async function useServer(): Promise<void> {
  const client = new UnaryClient({ clock: new NodeClock() });
  const call = (method: string, request: Uint8Array): Promise<Uint8Array> =>
    client.call(url, { path: `/etcdserverpb.KV/${method}`, request, timeoutMs: 10_000 });
  for (let round = 0; round < ROUNDS; round++) {
    const put = { key: Buffer.from(`/registry/${round}`), value: Buffer.alloc(1000) };
    await call('Put', encodePutRequest(put));
    await call('Range', encodeRangeRequest({ key: put.key }));
    await call('Txn', encodeTxnRequest({ success: [{ requestPut: put }] }));
  }
  client.close();
}

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}
