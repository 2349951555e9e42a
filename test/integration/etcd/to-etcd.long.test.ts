/** `quorate to-etcd` on the directory of a single member. upgrade.long.test.ts covers the members of a running cluster. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, chownSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { convertToEtcd, type ConversionDeps } from '#member/offline/to-etcd/convert.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';
import { openWal } from '#adapters/storage/wal/open.ts';
import { listSegments, readWal } from '#adapters/storage/wal/recovery.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { downgradeTo } from '../../support/cluster-version.ts';
import { contentsOf } from '../../support/directory-contents.ts';
import { ETCD, lacks, ROOT } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdCommand, etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import { loginAsRoot, readEverything, writeRichData } from '../../support/rich-data.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { ServerProcess, type Command } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const hasEtcd = !lacks(ETCD);

const series = hasEtcd && !etcdIsAtLeast('3.7') ? etcdSeries() : '3.7';
const files = new NodeFileSystem();
const root = tempDir('to-etcd-', afterAll);
/** A killed member with data of every kind in its database, a truncated WAL, and entries that the database lacks. */
const original = join(root, 'original');
let expected: unknown;
let copies = 0;
const servers: ServerProcess[] = [];

withBundleForFile();

beforeAll(async () => {
  const server = await start(quorateCommand(), original, ['--max-wals=1', '--snapshot-count=20']);
  await withClient(server, async (client) => {
    // The comparison fails, so these fill the WAL and not the database.
    const compare = [{ key: 'absent', target: 'VERSION', result: 'GREATER', version: 0n }] as const;
    const success = [{ request_put: { key: 'absent', value: Buffer.alloc(1_000_000, 1) } }];
    await until('the first WAL segment is removed', async () => {
      await client.txn({ compare: [...compare], success });
      return listSegments(files, walOf(original))[0]?.seq !== 0;
    });
    await downgradeTo(series, client, [server.clientUrl]);
    await writeRichData(client);
  });
  server.signal('SIGTERM');
  await server.exited();
  await server.restart(['--backend-batch-interval=1h', '--auto-disarm=false']);
  await withClient(server, async (client) => {
    await loginAsRoot(client);
    await client.deleteRange({ key: 'many/5', range_end: 'many/6' });
  });
  expected = await served(server);
  await server.kill();
});
afterEach(() => Promise.all(servers.splice(0).map((server) => server.kill())));

async function start(command: Command, dataDir: string, flags: readonly string[] = []): Promise<ServerProcess> {
  const own =
    command.kind === 'quorate' ? ['--auto-disarm=false'] : ['--heartbeat-interval=40', '--election-timeout=200'];
  const server = await ServerProcess.start(command, { dataDir, flags: [...own, ...flags], readyTimeoutMs: 60_000 });
  servers.push(server);
  return server;
}

async function withClient<T>(server: ServerProcess, body: (client: RawClient) => Promise<T>): Promise<T> {
  const client = new RawClient(server.endpoint);
  return body(client).finally(() => client.close());
}

/** The member's data and identity. */
function served(server: ServerProcess): Promise<unknown> {
  return withClient(server, async (client) => {
    const everything = await readEverything(client);
    const { header, members } = await client.memberList();
    return {
      everything,
      ids: [header.cluster_id, header.member_id],
      members: members.map(({ ID, peerURLs }) => [ID, peerURLs]),
    };
  });
}

async function expectServed(command: Command, dataDir: string, flags: readonly string[] = []): Promise<void> {
  const server = await start(command, dataDir, flags);
  expect(await served(server)).toEqual(expected);
  await server.kill();
}

function copyOf(dataDir: string): string {
  const copy = join(root, `copy-${++copies}`);
  execFileSync('cp', ['-R', dataDir, copy]);
  return copy;
}

function walOf(dataDir: string): string {
  return join(dataDir, 'member/wal');
}

function snapFiles(dataDir: string): string[] {
  return readdirSync(join(dataDir, 'member/snap')).sort();
}

async function converted(): Promise<string> {
  const dataDir = copyOf(original);
  await quorateOutput('to-etcd', '--data-dir', dataDir);
  return dataDir;
}

function convertWith(dataDir: string, deps: Partial<ConversionDeps>): Promise<unknown> {
  return convertToEtcd({ dataDir, walDir: '', onProgress: () => {} }, { files, volume: () => undefined, ...deps });
}

const ETCD_FILES = [expect.stringMatching(/^[0-9a-f-]{33}\.snap$/), 'db'];

describe('a directory converted by `quorate to-etcd`', () => {
  test("holds only etcd's files, and the command says which versions start on it", async () => {
    const dataDir = copyOf(original);
    expect(await quorateOutput('to-etcd', '--data-dir', dataDir)).toContain(`etcd ${series} or newer`);
    expect(snapFiles(dataDir)).toEqual(ETCD_FILES);
    const before = contentsOf(dataDir);
    expect(await quorateOutput('to-etcd', '--data-dir', dataDir)).toBe(`${dataDir} already has etcd's layout.`);
    expect(contentsOf(dataDir)).toEqual(before);
  });

  test('is served by quorate, and can be converted again', async () => {
    const dataDir = await converted();
    await expectServed(quorateCommand(), dataDir);
    await quorateOutput('to-etcd', '--data-dir', dataDir);
    await expectServed(quorateCommand(), dataDir);
  });

  test.skipIf(lacks(ETCD))('is served by etcd, with the WAL in another directory', async () => {
    const dataDir = copyOf(original);
    const walDir = `${dataDir}-wal`;
    renameSync(walOf(dataDir), walDir);
    expect((await runQuorate('to-etcd', '--data-dir', dataDir)).error).toContain("pass the member's --wal-dir");
    await quorateOutput('to-etcd', '--data-dir', dataDir, '--wal-dir', walDir);
    await expectServed(etcdCommand(), dataDir, [`--wal-dir=${walDir}`]);
  });

  test('keeps the term, the vote and the uncommitted entries, and drops a torn write', async () => {
    const dataDir = copyOf(original);
    const dir = walOf(dataDir);
    const { wal, log } = openWal({ fs: files, dir, clock: new NodeClock(), logger: silentLogger }, undefined);
    const hardState = { ...log.hardState, term: log.hardState.term + 1, vote: 0x1234n };
    const index = (log.entries.at(-1)?.index ?? 0) + 1;
    await new Promise((resolve) => wal.append(hardState, [{ term: hardState.term, index }], 'sync', resolve));
    await new Promise((resolve) => wal.close(resolve));
    const before = readWal(files, dir, undefined);
    const last = files.open(join(dir, before.segments.at(-1)?.name ?? ''), 'write');
    last.write(Uint8Array.of(0, 0x10, 0, 0, 0, 0, 0, 0, 1), before.endOffset);
    last.close();

    await quorateOutput('to-etcd', '--data-dir', dataDir);
    const after = readWal(files, dir, undefined);
    expect(after).toMatchObject({ hardState, metadata: before.metadata, lastIndex: index, torn: false });
    expect(after.start.index).toBeLessThan(hardState.commit);
    expect(after.entries).toEqual(before.entries.filter((entry) => entry.index > after.start.index));
  });
});

describe('`quorate to-etcd` with a simulated crash before each rename and removal', () => {
  /** Converts a directory, and returns a copy of it from before each rename and each removal that matters. */
  async function crashedDirectories(): Promise<string[]> {
    const dataDir = copyOf(original);
    const crashed: string[] = [];
    class Copying extends NodeFileSystem {
      override rename(from: string, to: string): void {
        crashed.push(copyOf(dataDir));
        super.rename(from, to);
      }

      override remove(path: string): void {
        if (!/(lock|\.tmp)$/.test(path)) crashed.push(copyOf(dataDir));
        super.remove(path);
      }
    }
    await convertWith(dataDir, { files: new Copying() });
    return crashed;
  }

  /** The server must either exit at a guard, or serve everything. */
  async function expectAllOrNothing(command: Command, dataDir: string, guardError: RegExp): Promise<void> {
    const server = await start(command, dataDir).catch(String);
    if (typeof server === 'string') return expect(server).toMatch(guardError);
    expect(await served(server)).toEqual(expected);
    await server.kill();
  }

  test(
    'quorate serves all data, etcd serves all data or refuses to start, and a second run completes the conversion',
    { timeout: 240_000 },
    async () => {
      const crashed = await crashedDirectories();
      expect(crashed.length).toBeGreaterThanOrEqual(8);
      for (const dataDir of crashed) {
        await expectServed(quorateCommand(), copyOf(dataDir));
        // etcd runs on the directory itself, so the second run must also keep what etcd has written.
        if (hasEtcd) await expectAllOrNothing(etcdCommand(), dataDir, /version mismatch/);
        await quorateOutput('to-etcd', '--data-dir', dataDir);
        expect(snapFiles(dataDir)).toEqual(ETCD_FILES);
        await expectServed(hasEtcd ? etcdCommand() : quorateCommand(), dataDir);
      }
    },
  );
});

describe('`quorate to-etcd` refuses to run and changes nothing', () => {
  async function expectRefused(dataDir: string, message: string): Promise<void> {
    const before = contentsOf(dataDir);
    expect(await runQuorate('to-etcd', '--data-dir', dataDir)).toEqual({
      exitCode: 1,
      out: '',
      error: expect.stringContaining(message),
    });
    expect(contentsOf(dataDir)).toEqual(before);
  }

  test.each([
    ['rejoining', 'voter', 'run quorate until it has caught up'],
    ['diverged', 'a conflict', "conflicts with another member's"],
    ['compared', 'lacking', 'lacks data that its cluster was restored with'],
    ['snap/quorate.mdb', 'no guard', 'found both quorate.mdb'],
    ['snap/incoming.v2.meta', '', 'was installing a snapshot'],
    ['snap/incoming.meta', '', 'was installing a snapshot'],
    ['snap/import.aside', 'etcd-original', "was migrating etcd's data"],
  ])('with the file member/%s', async (name, content, message) => {
    const dataDir = copyOf(original);
    writeFileSync(join(dataDir, 'member', name), content);
    await expectRefused(dataDir, message);
  });

  test('without a database in storage format 2', async () => {
    const dataDir = copyOf(original);
    rmSync(join(dataDir, 'member/snap', DATABASE_FILE));
    await expectRefused(dataDir, 'there is no database in');
    writeFileSync(join(dataDir, 'member/snap', FORMAT_1_FILE), 'no guard');
    await expectRefused(dataDir, 'has storage format 1');
    await expectRefused(join(dataDir, 'member', 'snap'), 'is not a data directory');
  });

  test.skipIf(lacks(ROOT))("as root in another user's directory", async () => {
    const dataDir = copyOf(original);
    for (const name of snapFiles(dataDir)) chownSync(join(dataDir, 'member/snap', name), 1234, 1234);
    await expectRefused(dataDir, 'belongs to uid 1234');
  });

  test('with a damaged value', async () => {
    const dataDir = copyOf(original);
    const path = join(dataDir, 'member/snap', DATABASE_FILE);
    writeFileSync(path, readFileSync(path, 'latin1').replaceAll('of a long key', 'of a lost key'), 'latin1');
    await expectRefused(dataDir, 'the database is damaged');
  });

  test('after a crash before the first database commit, until the member has stopped cleanly', async () => {
    const server = await start(quorateCommand(), join(root, 'uncommitted'), ['--backend-batch-interval=1h']);
    await withClient(server, (client) => client.put({ key: 'k', value: 'v' }));
    await server.kill();
    await expectRefused(server.dataDir, 'holds no entry from a leader yet');

    await server.restart();
    await server.replaceWith(quorateCommand(), () => quorateOutput('to-etcd', '--data-dir', server.dataDir));
    const { kvs } = await withClient(server, (client) => client.range({ key: 'k' }));
    expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['v']);
  });

  test('while the member runs', async () => {
    const server = await start(quorateCommand(), copyOf(original));
    expect((await runQuorate('to-etcd', '--data-dir', server.dataDir)).error).toContain('stop the member first');
    expect(await served(server)).toEqual(expected);
  });

  test('without enough disk space, whether or not it can detect that in advance', async () => {
    const dataDir = copyOf(original);
    const before = contentsOf(dataDir);
    const volume = (): { freeBytes: number; totalBytes: number } => ({ freeBytes: 100_000, totalBytes: 1e9 });
    await expect(convertWith(dataDir, { volume })).rejects.toThrow(
      /has 100 kB free, and the conversion needs [\d.]+ MB/,
    );
    class Full extends NodeFileSystem {
      override open(...[path, how]: Parameters<NodeFileSystem['open']>): ReturnType<NodeFileSystem['open']> {
        if (how !== 'create') return super.open(path, how);
        appendFileSync(path, 'a part');
        throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
      }
    }
    await expect(convertWith(dataDir, { files: new Full() })).rejects.toThrow('Its data is intact');
    expect(contentsOf(dataDir)).toEqual(before);
  });
});

test('`quorate to-etcd` succeeds with two warnings on a directory with the forced-new-cluster and authoritative markers', async () => {
  const dataDir = copyOf(original);
  for (const name of ['forced-new-cluster', 'authoritative']) writeFileSync(join(dataDir, 'member', name), '');
  const { exitCode, error } = await runQuorate('to-etcd', '--data-dir', dataDir);
  expect(exitCode).toBe(0);
  expect(error).toMatch(/^Warning: .*--force-new-cluster.*\nWarning: .*must stay stopped/);
});
