/** Clusters with known keys, for the tests that damage a member's files and await the repair. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { databasePath, flipBit, lmdbPages, zeroBlock, type Page } from './file-damage.ts';
import { sample } from './metrics.ts';
import type { RawClient } from './raw-client.ts';
import { quorateOutput } from './run-subcommand.ts';
import type { ServerKind, ServerProcess } from './server-process.ts';
import { tempDir } from './temp-dir.ts';
import { TestCluster, type ClusterMember, type ClusterOptions } from './test-cluster.ts';
import { until } from './until.ts';
import { text } from './values.ts';

export const KEYS = 600;
export const DAMAGED = 250;
export const THREE: ServerKind[] = ['quorate', 'quorate', 'quorate'];

export const keyOf = (at: number): string => `/k/${String(at).padStart(6, '0')}`;
export const valueOf = (at: number): string => `value ${at};`.padEnd(1000, 'x');
export const ALL_ROWS = Array.from({ length: KEYS }, (_, at) => [keyOf(at), valueOf(at)]);

export function temporaryDir(): string {
  return tempDir('damaged-data-');
}

async function fill(client: RawClient): Promise<void> {
  await Promise.all(ALL_ROWS.map(([key = '', value = '']) => client.put({ key, value })));
}

export async function rowsOf(client: RawClient): Promise<string[][]> {
  const { kvs } = await client.range({ key: '/k/', range_end: '/k0' }, { timeoutMs: 2000 });
  return kvs.map(({ key, value }) => [text(key), text(value)]);
}

let snapshot: Buffer | undefined;

/** With `isRestored`, the members start from a snapshot, so their WALs cannot rebuild their databases. */
export async function startFilled(
  kinds: ServerKind[],
  isRestored: boolean,
  flags: string[] = [],
  options: ClusterOptions = {},
  dataDirOf?: (name: string) => string,
): Promise<TestCluster> {
  const dir = temporaryDir();
  const file = join(dir, 'filled.db');
  if (isRestored && snapshot === undefined) {
    const [source] = (await startFilled(['quorate'], false)).members as [ClusterMember];
    await quorateOutput('snapshot', 'save', file, `--endpoints=${source.server.endpoint}`);
    snapshot = readFileSync(file);
  }
  if (snapshot !== undefined) writeFileSync(file, snapshot);
  const prepare: ClusterOptions['prepare'] = async ({ name, peerUrl }, initial) => {
    const dataDir = dataDirOf?.(name) ?? join(dir, name);
    const member = [`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`];
    await quorateOutput('snapshot', 'restore', file, `--data-dir=${dataDir}`, ...member);
    return dataDir;
  };
  const cluster = await TestCluster.start(kinds, flags, { ...options, ...(isRestored && { prepare }) });
  onTestFinished(() => cluster.stop());
  if (!isRestored) await fill((await cluster.leader()).client);
  // Wait for the initial hash of restored members, which would otherwise hit the damage before the test does.
  for (const { server } of isRestored ? cluster.members : [])
    await until(
      'the agreement',
      async () => (await sample(server.endpoint, 'quorate_agreed_peers')) === kinds.length - 1,
    );
  return cluster;
}

export async function startSingle(
  isRestored: boolean,
  flags: string[] = [],
  options: ClusterOptions = {},
): Promise<ClusterMember> {
  return (await startFilled(['quorate'], isRestored, flags, options)).members[0] as ClusterMember;
}

export async function terminate(server: ServerProcess): Promise<void> {
  server.signal('SIGTERM');
  await server.exited();
}

export function pageOf({ dataDir }: ServerProcess, table: string, kind: Page['kind'], content = ''): Page {
  const page = lmdbPages(databasePath(dataDir)).find(
    (each) => each.table === table && each.kind === kind && each.bytes.includes(content),
  );
  if (page === undefined) throw new Error(`no ${kind} page of table ${table} with "${content}"`);
  return page;
}

export function flipIn(server: ServerProcess, table: string, content: string): void {
  const { path, offset, bytes } = pageOf(server, table, 'value', content);
  flipBit(path, offset + bytes.lastIndexOf(content));
}

export const flipValue = (server: ServerProcess): void => flipIn(server, 'rev', `value ${DAMAGED};`);

export function zeroPage(server: ServerProcess, table: string, kind: Page['kind']): void {
  const { path, offset } = pageOf(server, table, kind);
  zeroBlock(path, offset);
}

/** Waits until the member serves all keys after a repair from `source`. Restarts it if it has died, as a supervisor would. */
export async function expectRepair({ server, client }: ClusterMember, source: string): Promise<void> {
  await until(
    `a repair from ${source}`,
    async () => {
      if (!server.running) await server.restart();
      const rows = await rowsOf(client);
      // A wrong result ends the wait, and fails below.
      return (
        JSON.stringify(rows) !== JSON.stringify(ALL_ROWS) ||
        (await sample(server.endpoint, 'quorate_repairs_total', { source })) > 0
      );
    },
    60_000,
  ).catch((error: unknown) => {
    throw new Error(server.logTail(), { cause: error });
  });
  expect(await rowsOf(client)).toEqual(ALL_ROWS);
  expect(await sample(server.endpoint, 'quorate_repair_pending')).toBe(0);
}

export async function expectAgreement(cluster: TestCluster): Promise<void> {
  expect(new Set(await cluster.hashes()).size).toBe(1);
  const { alarms } = await (await cluster.leader()).client.alarm({ action: 'GET' });
  expect(alarms).toEqual([]);
}
