/** A flipped bit in the data file never becomes a response with wrong data, or a write that other members would not make. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { utf8Encode } from '../../src/base/utf8.ts';
import type { Table } from '../../src/mvcc/backend.ts';
import { DATABASE_FILE } from '../../src/storage/database-files.ts';
import { openLmdbBackend } from '../../src/storage/lmdb/backend.ts';
import type { TxnRequest } from '../support/api-messages.ts';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { startQuorate } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import type { ServerProcess } from '../support/server-process.ts';

vi.setConfig({ testTimeout: 60_000 });

withBundleForFile();

const KEYS = 300;
const DAMAGED = 150;
const INTERNAL = 13;

const keyOf = (at: number): string => `/k/${String(at).padStart(6, '0')}`;
const valueOf = (at: number): string => `value ${at};`.padEnd(1000, 'x');

/** Flips a bit of `text` in the block of `table` that contains it. */
function flipBit(path: string, table: Table, text: string): void {
  const backend = openLmdbBackend({ path });
  const view = backend.view();
  const cursor = view.cursor(table);
  let block = Buffer.alloc(0);
  for (let isRow = cursor.seek(new Uint8Array(1)); isRow && !block.includes(text); isRow = cursor.next())
    block = Buffer.from(cursor.value);
  view.close();
  backend.close();
  expect(block.includes(text)).toBe(true);
  const file = readFileSync(path);
  // Free pages may hold copies of the block.
  for (let at = file.indexOf(block); at !== -1; at = file.indexOf(block, at + 1)) {
    const byte = at + block.lastIndexOf(text);
    file.writeUInt8(file.readUInt8(byte) ^ 1, byte);
  }
  writeFileSync(path, file);
}

/** Returns a running server with all keys, and the path of its data file. */
async function startFilled(): Promise<{ server: ServerProcess; client: RawClient; path: string }> {
  const server = await startQuorate();
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  await Promise.all(Array.from({ length: KEYS }, (_, at) => client.put({ key: keyOf(at), value: valueOf(at) })));
  await client.put({ key: '/last', value: 'x' });
  return { server, client, path: join(server.dataDir, 'member/snap', DATABASE_FILE) };
}

async function terminate(server: ServerProcess): Promise<void> {
  server.signal('SIGTERM');
  await server.exited();
}

/** If the first put were stored alone, the comparison would fail on replay, and the entry would apply without an error. */
const TXN: TxnRequest = {
  compare: [{ key: keyOf(0), target: 'VALUE', result: 'EQUAL', value: valueOf(0) }],
  success: [
    { request_put: { key: keyOf(0), value: 'first' } },
    { request_put: { key: keyOf(DAMAGED), value: 'second', prev_kv: true } },
  ],
};

describe.each([
  ['a value', 'rev', `value ${DAMAGED};`],
  ['an index block', 'cur', keyOf(DAMAGED)],
] as const)('a flipped bit in %s', (_, table, text) => {
  const damage = `the database is damaged in table ${table}`;

  test('fails reads, and a write that needs it ends the process', async () => {
    const { server, client, path } = await startFilled();
    await terminate(server);
    flipBit(path, table, text);
    await server.restart();
    await client.ready();
    const failure = { code: INTERNAL, message: expect.stringContaining(damage) as unknown };
    await expect(client.range({ key: keyOf(DAMAGED) })).rejects.toMatchObject(failure);
    await expect(client.range({ key: '/k/', range_end: '/k0' })).rejects.toMatchObject(failure);
    const { kvs } = await client.range({ key: keyOf(0) });
    expect(kvs.map(({ value }) => new Uint8Array(value))).toEqual([utf8Encode(valueOf(0))]);
    await expect(client.txn(TXN)).rejects.toThrow();
    expect(await server.exited()).toBeGreaterThan(0);
    await expect(server.restart()).rejects.toThrow(new RegExp(`failed to apply an entry.*${damage}`));
  });

  test('fails every start that replays such a write, and no part of the write is stored', async () => {
    const { server, client, path } = await startFilled();
    await terminate(server);
    const beforeWrite = readFileSync(path);
    await server.restart();
    await client.ready();
    await client.txn(TXN);
    await terminate(server);
    writeFileSync(path, beforeWrite);
    flipBit(path, table, text);
    for (const start of ['first', 'second']) await expect(server.restart(), start).rejects.toThrow(damage);
  });
});
