/**
 * Clusters that start from a restored snapshot. A member that joins or returns either has all restored keys or does not
 * start.
 */
import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { STATES, unpack } from '../../releases/archive.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks, LINUX } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdIsAtLeast, etcdToolPath, startEtcd } from '../../support/real-etcd.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { ServerKind, ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, type ClusterMember, type MemberIdentity } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

const KEYS = 20;
const TOKEN = '--initial-cluster-token=restored';
const HAS_ETCD = !lacks(ETCD);

type Tool = 'quorate' | 'etcdutl';
const TOOLS: readonly Tool[] = HAS_ETCD ? ['quorate', 'etcdutl'] : ['quorate'];

const dir = tempDir('restored-cluster-', afterAll);
let snapshot = '';
let directories = 0;
let cluster: TestCluster | undefined;

withBundleForFile();

beforeAll(async () => {
  snapshot = await savedBy(() => startQuorate());
});

/** Writes the keys to the server that `start` starts, and saves a snapshot of it. */
async function savedBy(start: () => Promise<ServerProcess>): Promise<string> {
  const path = join(dir, `snapshot-${++directories}.db`);
  const server = await start();
  const client = new RawClient(server.endpoint);
  for (let at = 0; at < KEYS; at++) await client.put({ key: `k${at}`, value: `${at}` });
  client.close();
  await quorateOutput('snapshot', 'save', path, `--endpoints=${server.endpoint}`);
  await server.stop();
  return path;
}

afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

async function restore(
  tool: Tool,
  { name, peerUrl }: MemberIdentity,
  initialCluster: string,
  file = snapshot,
): Promise<string> {
  const dataDir = join(dir, `${name}-${++directories}`);
  const args = ['snapshot', 'restore', file, `--data-dir=${dataDir}`, `--name=${name}`, TOKEN];
  args.push(`--initial-cluster=${initialCluster}`, `--initial-advertise-peer-urls=${peerUrl}`);
  if (tool === 'quorate') await quorateOutput(...args);
  else {
    const { status, stderr } = spawnSync(etcdToolPath('etcdutl'), args, { encoding: 'utf8' });
    if (status !== 0) throw new Error(`etcdutl ${args.join(' ')} failed: ${stderr}`);
  }
  return dataDir;
}

async function restored(tool: Tool, kinds: readonly ServerKind[], file?: string): Promise<TestCluster> {
  cluster = await TestCluster.start(kinds, [TOKEN], {
    prepare: (initialMember, initial) => restore(tool, initialMember, initial, file),
  });
  return cluster;
}

/** Counts the keys with a serializable read. */
async function keysOf({ client }: Pick<ClusterMember, 'client'>): Promise<number> {
  const { kvs } = await client.range({ key: 'k', range_end: 'l', serializable: true });
  return kvs.length;
}

async function add(to: TestCluster, kind: ServerKind, isLearner = false): Promise<ClusterMember> {
  const peerUrl = await to.newPeerUrl();
  const { client } = await to.leader();
  const added = { peerURLs: [peerUrl], isLearner };
  await until('the cluster takes a member', async () => {
    await client.unary('etcdserverpb.Cluster', 'MemberAdd', added);
    return true;
  });
  return to.join(kind, peerUrl);
}

/** Waits until the member has all keys, and returns their number, which is lower after a timeout. */
async function keysInTime(member: Pick<ClusterMember, 'client'>): Promise<number> {
  await until('all keys', async () => (await keysOf(member)) === KEYS).catch(() => {});
  return keysOf(member);
}

describe.each(TOOLS)('a cluster restored with %s', (tool) => {
  test.each([
    ['a voter', false],
    ['a learner', true],
  ] as const)('replicates all restored keys to %s that is added later', async (_, isLearner) => {
    const one = await restored(tool, ['quorate']);
    const added = await add(one, 'quorate', isLearner);
    expect(await keysInTime(added)).toBe(KEYS);
    await added.server.kill();
    await added.server.restart();
    expect(await keysInTime(added)).toBe(KEYS);
  });

  test.skipIf(lacks(ETCD))('replicates all restored keys to an etcd member that is added later', async () => {
    // An etcd member older than the cluster version would refuse to join. The snapshot sets that version, and the
    // initial member keeps it.
    const ofEtcd = await savedBy(() => startEtcd());
    const kinds: ServerKind[] = etcdIsAtLeast('3.7') ? ['quorate'] : ['quorate', 'quorate', 'etcd'];
    const mixed = await restored(tool, kinds, ofEtcd);
    const [first] = mixed.members;
    await until('quorate leads', async () => {
      const leader = await mixed.leader();
      if (leader.server.kind === 'quorate') return true;
      await leader.client.unary('etcdserverpb.Maintenance', 'MoveLeader', { targetID: first?.id });
      return false;
    });
    expect(await keysInTime(await add(mixed, 'etcd'))).toBe(KEYS);
    for (const member of mixed.members) expect(await keysInTime(member)).toBe(KEYS);
  });

  test('replicates all restored keys to the replacement of one of its three members', async () => {
    const three = await restored(tool, ['quorate', 'quorate', 'quorate']);
    for (const member of three.members) expect(await keysInTime(member)).toBe(KEYS);
    const [gone] = await three.followers();
    if (gone === undefined) throw new Error('no follower');
    const { client } = await three.leader();
    await until('the removal', async () => {
      await client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: gone.id });
      return true;
    });
    await three.drop(gone);
    expect(await keysInTime(await add(three, 'quorate'))).toBe(KEYS);
    expect(new Set(await three.hashes()).size).toBe(1);
  });
});

describe('a member started empty beside two that were restored', () => {
  /** One initial member is empty. It starts `leadMs` before the others, or after them if that is negative. */
  const withOneEmpty = async (leadMs: number): Promise<TestCluster> => {
    let at = 0;
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [TOKEN], {
      readyTimeoutMs: 60_000,
      prepare: async (initialMember, initial) => {
        const isEmpty = at++ === 0;
        const dataDir = isEmpty ? undefined : await restore('quorate', initialMember, initial);
        await sleep(isEmpty ? Math.max(0, -leadMs) : Math.max(0, leadMs));
        return dataDir;
      },
    });
    return cluster;
  };

  test.each([
    ['first', 3000],
    ['last', -4000],
    ['together with them', 0],
  ])('gets all restored keys when it starts %s', async (_, leadMs) => {
    const three = await withOneEmpty(leadMs);
    for (const member of three.members) expect(await keysInTime(member)).toBe(KEYS);
    const { client } = await three.leader();
    await client.put({ key: 'later', value: 'x' });
    expect(new Set(await three.hashes()).size).toBe(1);
  });
});

describe.skipIf(lacks(LINUX))(
  'a member that joined a restored cluster under 0.1.0 and never received the restored keys',
  () => {
    /** The recorded peer URLs are sockets in the working directory, so they need no particular port. */
    async function startRecorded(
      work: string,
      name: string,
    ): Promise<{ server: ServerProcess; client: RawClient; id: bigint }> {
      const { kind, file, args } = quorateCommand();
      const initialCluster = 'complete=unix://complete:2380,lacking=unix://lacking:2380';
      const member = { peerUrl: `unix://${name}:2380`, initialCluster, state: 'existing' } as const;
      const command = { kind, file: 'env', args: ['-C', work, file, ...args] };
      const server = await startQuorate({ name, dataDir: join(work, name), member }, command);
      const client = new RawClient(server.endpoint);
      onTestFinished(() => server.stop());
      onTestFinished(() => client.close());
      return { server, client, id: (await client.status()).header.member_id };
    }

    test('cannot be made leader until it is restarted with an empty directory and has recovered all keys', async () => {
      const work = tempDir('lacking-');
      unpack(join(STATES, '0.1.0-lacking-member.tar.gz'), work);
      const [complete, lacking] = await Promise.all([startRecorded(work, 'complete'), startRecorded(work, 'lacking')]);
      const leader = async (): Promise<bigint> => (await complete.client.status()).leader;
      expect([await keysOf(complete), await keysOf(lacking)]).toEqual([KEYS, 0]);
      await until('it knows', async () =>
        lacking.server.logTail().includes('lacks data that the cluster was restored with'),
      );
      await until('the other one leads', async () => (await leader()) === complete.id);
      await expect(complete.client.moveLeader(lacking.id)).rejects.toThrow('leader transfer');
      await lacking.server.kill();
      rmSync(join(lacking.server.dataDir, 'member'), { recursive: true });
      await lacking.server.restart();
      expect(await keysInTime(lacking)).toBe(KEYS);
      await until('it leads', async () => {
        if ((await leader()) === complete.id) await complete.client.moveLeader(lacking.id);
        return (await leader()) === lacking.id;
      });
    }, 240_000);
  },
);

describe('a member whose database is gone', () => {
  const lose = async ({ server }: ClusterMember): Promise<void> => {
    await server.kill();
    rmSync(join(server.dataDir, 'member/snap'), { recursive: true });
  };

  test('gets a database from a peer if its WAL begins with a restored snapshot', async () => {
    const three = await restored('quorate', ['quorate', 'quorate', 'quorate']);
    const [one] = await three.followers();
    if (one === undefined) throw new Error('no follower');
    await lose(one);
    await one.server.restart();
    expect(await keysInTime(one)).toBe(KEYS);
  });

  test('rebuilds it from a WAL that goes back to the first entry', async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
    const [one] = await cluster.followers();
    if (one === undefined) throw new Error('no follower');
    for (let at = 0; at < KEYS; at++) await one.client.put({ key: `k${at}`, value: `${at}` });
    await lose(one);
    await one.server.restart();
    expect(await keysInTime(one)).toBe(KEYS);
  });
});
