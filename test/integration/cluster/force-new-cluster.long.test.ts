/** Two of three members are lost. The third continues as a single-member cluster, and grows again. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { text } from '../../support/values.ts';

/** Two members of which one has just started may still have to elect a leader. */
const LEADER = { timeout: 20_000 };

describe('--force-new-cluster', () => {
  let cluster: TestCluster;
  let survivor: ClusterMember;
  let lost: ClusterMember[];

  withBundleForFile();

  beforeAll(async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
    survivor = await cluster.leader();
    lost = cluster.members.filter((member) => member !== survivor);
  });

  afterAll(() => cluster?.stop());

  const valueOf = async (key: string, { client } = survivor): Promise<string[]> =>
    (await client.range({ key })).kvs.map(({ value }) => text(value));

  test('is refused while another member is still running', async () => {
    const { client, server } = survivor;
    for (let i = 0; i < 50; i++) await client.put({ key: 'kept', value: `${i}` });
    await lost[0]?.server.kill();
    await server.kill();
    await expect(server.restart(['--force-new-cluster'])).rejects.toThrow(
      `--force-new-cluster: member ${lost[1]?.name} at ${lost[1]?.peerUrl} still runs`,
    );
    await lost[1]?.server.kill();
  });

  test('makes the survivor of three the only member, with its ID and its data', async () => {
    const { client, server, id } = survivor;
    await server.restart(['--force-new-cluster']);
    expect(await valueOf('kept')).toEqual(['49']);
    const { members } = await client.memberList({ linearizable: true });
    expect(members.map(({ ID, name }) => [ID, name])).toEqual([[id, survivor.name]]);
    await client.put({ key: 'kept', value: 'and changed' });
  });

  test('the removed members cannot rejoin with their old data', async () => {
    const [first] = lost as [ClusterMember, ClusterMember];
    // If both returned at once, they would elect a leader of their own. An operator must prevent that.
    await expect(first.server.restart()).rejects.toThrow('permanently removed from the cluster');
  });

  test('new members can join the forced cluster', async () => {
    for (const member of lost) {
      await rm(join(member.server.dataDir, 'member'), { recursive: true });
      await cluster.drop(member);
    }
    const peerUrl = await cluster.newPeerUrl();
    await survivor.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl] });
    const joined = await cluster.join('quorate', peerUrl);
    expect(await valueOf('kept', joined)).toEqual(['and changed']);
    await joined.client.put({ key: 'by the newcomer', value: 'x' });
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('is ignored if it stays set on later starts, and applies again only after a start without it', async () => {
    const { server, client } = survivor;
    const memberCount = async (): Promise<number> => (await client.memberList({ linearizable: true })).members.length;
    await server.kill();
    await server.restart(['--force-new-cluster']);
    await expect.poll(memberCount, LEADER).toBe(2);
    expect(server.logTail()).toContain('--force-new-cluster was carried out by an earlier start');
    await server.kill();
    await server.restart();
    await server.kill();
    await expect(server.restart(['--force-new-cluster'])).rejects.toThrow('still runs');
    await server.restart();
    await expect.poll(memberCount, LEADER).toBe(2);
  });
});

describe('--force-new-cluster on a member whose log removes it', () => {
  withBundleForFile();

  test.each(['uncommitted', 'applied'])('is refused, and a snapshot keeps every write: %s removal', async (removal) => {
    const cluster = await TestCluster.start(['quorate', 'quorate'], ['--strict-reconfig-check=false']);
    onTestFinished(() => cluster.stop());
    const { client, server, id, name } = await cluster.leader();
    const other = cluster.members.find((member) => member.name !== name) as ClusterMember;
    await client.put({ key: 'kept', value: 'acknowledged' });
    if (removal === 'uncommitted') await other.server.kill();
    const removing = client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: id }, { timeoutMs: 2000 });
    const isAcknowledged = await removing.then(
      () => true,
      () => false,
    );
    expect(isAcknowledged).toBe(removal === 'applied');
    await Promise.all([server.kill(), other.server.kill()]);

    await expect(server.restart(['--force-new-cluster'])).rejects.toThrow(
      /--force-new-cluster: the log removes this member.*quorate snapshot save/,
    );
    const file = join(server.dataDir, 'saved.db');
    await quorateOutput('snapshot', 'save', file, `--data-dir=${server.dataDir}`);
    expect((await readFile(file)).includes('acknowledged')).toBe(true);
  });
});
