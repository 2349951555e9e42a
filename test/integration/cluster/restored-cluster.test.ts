/** Clusters that begin with a restored snapshot: whoever joins or comes back has all of its keys, or does not start. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdBinDir, etcdIsAtLeast, etcdToolPath, NO_ETCD, startEtcd } from '../../support/real-etcd.ts';
import { releasedQuorate, releaseMissing } from '../../support/released-quorate.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { ServerKind, ServerProcess } from '../../support/server-process.ts';
import { TestCluster, type ClusterMember, type MemberIdentity } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

const KEYS = 20;
const TOKEN = '--initial-cluster-token=restored';
const HAS_ETCD = etcdBinDir() !== undefined;
if (!HAS_ETCD) console.info(`some tests are skipped: ${NO_ETCD}`);

type Tool = 'quorate' | 'etcdutl';
const TOOLS: readonly Tool[] = HAS_ETCD ? ['quorate', 'etcdutl'] : ['quorate'];

let dir = '';
let snapshot = '';
let directories = 0;
let cluster: TestCluster | undefined;

withBundleForFile();

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'restored-cluster-'));
  snapshot = await savedBy(() => startQuorate());
});

/** A snapshot of the server that `start` starts, with the keys in it. */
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

afterAll(() => rmSync(dir, { recursive: true, force: true }));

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
    prepare: (founder, initial) => restore(tool, founder, initial, file),
  });
  return cluster;
}

/** As this member has it, without asking the others. */
async function keysOf({ client }: ClusterMember): Promise<number> {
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

/** How many it has once it has them all; fewer if that takes too long. */
async function keysInTime(member: ClusterMember): Promise<number> {
  await until('all keys', async () => (await keysOf(member)) === KEYS).catch(() => {});
  return keysOf(member);
}

describe.each(TOOLS)('a cluster restored with %s', (tool) => {
  test.each([
    ['a voter', false],
    ['a learner', true],
  ] as const)('gives all to %s that is added', async (_, isLearner) => {
    const one = await restored(tool, ['quorate']);
    const added = await add(one, 'quorate', isLearner);
    expect(await keysInTime(added)).toBe(KEYS);
    await added.server.kill();
    await added.server.restart();
    expect(await keysInTime(added)).toBe(KEYS);
  });

  test.runIf(HAS_ETCD)('gives all to an etcd that is added', async () => {
    // An etcd older than the cluster would refuse to join. The snapshot gives the cluster its version, and the founder keeps it there.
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

  test('gives all to who replaces one of its three members', async () => {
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
  /** The founder of this number is empty; it starts `leadMs` before the others, or so much after them. */
  const withOneEmpty = async (leadMs: number): Promise<TestCluster> => {
    let at = 0;
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [TOKEN], {
      readyTimeoutMs: 60_000,
      prepare: async (founder, initial) => {
        const isEmpty = at++ === 0;
        const dataDir = isEmpty ? undefined : await restore('quorate', founder, initial);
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
  ])('has everything: %s', async (_, leadMs) => {
    const three = await withOneEmpty(leadMs);
    for (const member of three.members) expect(await keysInTime(member)).toBe(KEYS);
    const { client } = await three.leader();
    await client.put({ key: 'later', value: 'x' });
    expect(new Set(await three.hashes()).size).toBe(1);
  });
});

describe('a member that the release before left without the restored data', () => {
  test('does not lead, and is whole again with an empty directory', async (context) => {
    const missing = await releaseMissing();
    if (missing !== undefined) return context.skip(missing);
    const released = await releasedQuorate();
    const file = await savedBy(() => startQuorate({}, released));
    cluster = await TestCluster.start(['quorate'], [TOKEN], {
      prepare: (founder, initial) => restore('quorate', founder, initial, file),
      quorate: released,
    });
    const [whole] = cluster.members as [ClusterMember];
    const lacking = await add(cluster, 'quorate');
    expect(await keysOf(lacking)).toBe(0);
    await Promise.all(cluster.members.map(({ server }) => server.replaceWith(quorateCommand())));
    await until('it knows', async () =>
      lacking.server.logTail().includes('lacks data that the cluster was restored with'),
    );
    await until('the other one leads', async () => (await cluster?.leader()) === whole);
    await expect(whole.client.moveLeader(lacking.id)).rejects.toThrow('leader transfer');
    await lacking.server.kill();
    rmSync(join(lacking.server.dataDir, 'member'), { recursive: true });
    await lacking.server.restart(['--initial-cluster-state=existing']);
    expect(await keysInTime(lacking)).toBe(KEYS);
    await whole.client.moveLeader(lacking.id);
  }, 240_000);
});

describe('a member whose database is gone', () => {
  const lose = async ({ server }: ClusterMember): Promise<void> => {
    await server.kill();
    rmSync(join(server.dataDir, 'member/snap'), { recursive: true });
  };

  test('gets it from a peer if its log begins with a restored snapshot', async () => {
    const three = await restored('quorate', ['quorate', 'quorate', 'quorate']);
    const [one] = await three.followers();
    if (one === undefined) throw new Error('no follower');
    await lose(one);
    await one.server.restart();
    expect(await keysInTime(one)).toBe(KEYS);
  });

  test('has everything again from a log that goes back to the first entry', async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
    const [one] = await cluster.followers();
    if (one === undefined) throw new Error('no follower');
    for (let at = 0; at < KEYS; at++) await one.client.put({ key: `k${at}`, value: `${at}` });
    await lose(one);
    await one.server.restart();
    expect(await keysInTime(one)).toBe(KEYS);
  });
});
