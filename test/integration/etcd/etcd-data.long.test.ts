/** quorate starts on an etcd data directory, keeps all data, and continues as the same member. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdToolPath, startEtcd } from '../../support/real-etcd.ts';
import { readEverything, writeRichData } from '../../support/rich-data.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';

// Several servers start one after the other in each test.
vi.setConfig({ testTimeout: 120_000 });

describe.skipIf(lacks(ETCD))('quorate migrates an etcd data directory', () => {
  const dir = tempDir('etcd-data-', afterAll);

  withBundleForFile();

  async function withClient<T>(server: ServerProcess, body: (client: RawClient) => Promise<T>): Promise<T> {
    using client = new RawClient(server.endpoint);
    return await body(client);
  }

  async function ended(server: ServerProcess, signal: NodeJS.Signals): Promise<void> {
    server.signal(signal);
    await server.exited();
  }

  // After SIGTERM, etcd's database is at the end of its WAL. After SIGKILL, it is behind.
  test.each(['SIGTERM', 'SIGKILL'] as const)(
    'with all data and its member ID after etcd got %s; etcd then starts only on the preserved original',
    async (signal) => {
      const dataDir = join(dir, signal);
      const etcd = await startEtcd({ dataDir, flags: ['--snapshot-count=50'] });
      const [before, members] = await withClient(etcd, async (client) => {
        await writeRichData(client);
        return [await readEverything(client), (await client.memberList()).members] as const;
      });
      await ended(etcd, signal);

      const quorate = await startQuorate({ dataDir, readyTimeoutMs: 60_000 });
      await withClient(quorate, async (client) => {
        expect(await readEverything(client)).toEqual(before);
        const { ID, name, peerURLs } = members[0] ?? {};
        expect((await client.memberList()).members).toMatchObject([{ ID, name, peerURLs }]);
        await client.alarm({ action: 'DEACTIVATE', memberID: ID ?? 0n, alarm: 'NOSPACE' });
        const { header } = await client.put({ key: 'later', value: 'x' });
        expect(header.revision).toBe(before.revision + 1n);
        expect(header.member_id).toBe(ID);
      });
      const log = quorate.logTail(1000);
      expect(log).toContain('kept the original bbolt database');
      expect(readdirSync(join(dataDir, 'member', 'snap')).filter((name) => !name.startsWith(DATABASE_FILE))).toEqual([
        'db',
        FORMAT_1_FILE,
      ]);
      await quorate.kill();

      // From then on it is an ordinary quorate directory.
      await quorate.restart();
      await withClient(quorate, async (client) => {
        const after = await readEverything(client);
        expect([after.revision, after.alarms]).toEqual([before.revision + 1n, []]);
      });
      expect(quorate.logTail(1000)).not.toContain('converting bbolt database to LMDB');
      await quorate.stop();

      // etcd refuses to start on the migrated directory.
      await expect(startEtcd({ dataDir })).rejects.toThrow('version mismatch');
      // The preserved original is unchanged, and etcd starts on it.
      const again = await startEtcd({ dataDir: join(dataDir, 'member/etcd-original') });
      expect(await withClient(again, readEverything)).toEqual(before);
      await again.stop();
    },
  );

  test.each([
    ['as it is', []],
    ['with a raised revision', ['--bump-revision', '1000', '--mark-compacted']],
  ])('that etcdutl restored %s, and serves the same data as etcd does', async (name, flags) => {
    const file = join(dir, `${name}.db`);
    const source = await startEtcd();
    await withClient(source, async (client) => writeRichData(client, { auth: false, alarm: false }));
    run('etcdctl', '--endpoints', source.endpoint, 'snapshot', 'save', file);
    await source.stop();
    const dirs = ['etcd', 'quorate'].map((kind) => join(dir, `${name} ${kind}`));
    for (const dataDir of dirs) run('etcdutl', 'snapshot', 'restore', file, '--data-dir', dataDir, ...flags);
    const [etcdDir = '', quorateDir = ''] = dirs;
    const etcd = await startEtcd({ dataDir: etcdDir });
    const expected = await withClient(etcd, (client) => readEverything(client, { auth: false }));
    await etcd.stop();
    const quorate = await startQuorate({ dataDir: quorateDir, readyTimeoutMs: 60_000 });
    expect(await withClient(quorate, (client) => readEverything(client, { auth: false }))).toEqual(expected);
    await quorate.stop();
  });

  test('only after the etcd process that uses it has exited, and logs one line while it waits', async () => {
    const dataDir = join(dir, 'running');
    const etcd = await startEtcd({ dataDir, readyTimeoutMs: 60_000 });
    const logPath = `${dataDir}.log`;
    writeFileSync(logPath, '');
    onTestFinished(() => rmSync(logPath, { force: true }));
    const isWaiting = (): boolean => readFileSync(logPath, 'utf8').includes('in use by another process');
    const starting = startQuorate({ dataDir, logPath });
    for (let i = 0; i < 30 || !isWaiting(); i++) {
      await withClient(etcd, (client) => client.put({ key: `meanwhile ${i}`, value: 'x' }));
      await sleep(100);
    }
    expect(readdirSync(join(dataDir, 'member', 'snap'))).toEqual(['db']);
    await etcd.stop();
    const quorate = await starting;
    expect(quorate.logTail(1000).match(/in use by another process \(etcd, pid \d+\); waiting/g)).toHaveLength(1);
    const { count } = await withClient(quorate, (client) => client.range({ key: 'meanwhile', range_end: 'n' }));
    expect(count).toBe(30n);
    await quorate.stop();
  });

  test('of one of three members, and rejoins that cluster', async () => {
    await using cluster = await TestCluster.start(['etcd', 'etcd', 'etcd'], ['--snapshot-count=50']);
    const member = (await cluster.followers())[0];
    if (member === undefined) throw new Error('no follower');
    const [other] = cluster.running.filter((one) => one !== member);
    await writeRichData(member.client, { auth: false, alarm: false });
    await ended(member.server, 'SIGKILL');
    for (let i = 0; i < 20; i++) await other?.client.put({ key: `meanwhile ${i}`, value: 'x' });

    const peer = [`--listen-peer-urls=${member.peerUrl}`, `--initial-advertise-peer-urls=${member.peerUrl}`];
    const [name, dataDir] = [member.name, join(dir, 'member')];
    spawnSync('cp', ['-r', member.server.dataDir, dataDir]);
    const flags = [...peer, `--initial-cluster=${member.name}=${member.peerUrl}`];
    const quorate = await startQuorate({ name, dataDir, flags, readyTimeoutMs: 60_000 });
    await withClient(quorate, async (client) => {
      const mine = async (): Promise<unknown> => readEverything(client, { auth: false });
      expect(await mine()).toEqual(await readEverything(other?.client ?? client, { auth: false }));
      expect((await client.status()).header.member_id).toBe(member.id);
      await until('this member leads', async () => {
        const { leader } = await client.status();
        const leading = cluster.members.find(({ id }) => id === leader);
        if (leader !== member.id) await leading?.client.moveLeader(member.id);
        return leader === member.id;
      });
      await client.put({ key: 'led by quorate', value: 'x' });
      const { members } = await client.memberList();
      expect(members.length).toBe(3);
      expect(await mine()).toEqual(await readEverything(other?.client ?? client, { auth: false }));
    });
    await quorate.stop();
  });
});

function run(tool: 'etcdctl' | 'etcdutl', ...args: string[]): void {
  const { status, stderr } = spawnSync(etcdToolPath(tool), args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${tool} ${args.join(' ')} failed: ${stderr}`);
}
