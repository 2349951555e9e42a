/**
 * A member whose disk was replaced returns under its old ID. It must not help to lose writes that it had acknowledged.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { text } from '../../support/values.ts';
import { waitFor } from '../../support/wait-for.ts';

const HAS_ETCD = !lacks(ETCD);
const EXISTING = ['--initial-cluster-state=existing'];

let cluster: TestCluster | undefined;

withBundleForFile();

afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

async function empty({ server }: ClusterMember): Promise<void> {
  await server.kill();
  rmSync(join(server.dataDir, 'member'), { recursive: true });
}

async function valueOn({ client }: ClusterMember, serializable: boolean): Promise<string | undefined> {
  const { kvs } = await client.range({ key: 'k', serializable }, { timeoutMs: 2000 });
  return kvs[0] && text(kvs[0].value);
}

describe('a member that lost its disk', () => {
  test.each([
    ['of three', ['quorate', 'quorate', 'quorate']],
    ['of two', ['quorate', 'quorate']],
    ...(HAS_ETCD ? ([['with etcd members', ['quorate', 'etcd', 'etcd']]] as const) : []),
  ] as const)(
    'in a cluster %s rejoins under its old ID, recovers the data, and counts towards the quorum again',
    async (_, kinds) => {
      cluster = await TestCluster.start(kinds);
      const [member, other] = cluster.members as [ClusterMember, ClusterMember];
      await other.client.put({ key: 'k', value: 'first' });
      await empty(member);
      await member.server.restart(EXISTING);
      await until('the value on the emptied member', async () => (await valueOn(member, true)) === 'first');
      // Its vote is needed again when another member is down.
      const others = cluster.members.filter((one) => one !== member && one !== other);
      for (const { server } of others.slice(0, 1)) await server.kill();
      await until('a write with its help', async () => {
        await member.client.put({ key: 'k', value: 'second' }, { timeoutMs: 2000 });
        return true;
      });
      expect(await waitFor(() => valueOn(other, false))).toBe('second');
    },
  );

  test('does not help to elect a candidate that lacks an acknowledged write', async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
    const [behind, ahead, lost] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await behind.client.put({ key: 'k', value: 'first' });
    await behind.server.kill();
    await until('the second write', async () => {
      await ahead.client.put({ key: 'k', value: 'second' }, { timeoutMs: 2000 });
      return true;
    });
    await ahead.server.kill();
    await empty(lost);
    // Neither serves before there is a quorum that has the write.
    const starts = [behind.server.restart(), until('a start', () => lost.server.restart(EXISTING).then(() => true))];
    await expect(valueOn(behind, false)).rejects.toThrow();
    await expect
      .poll(() => lost.server.logTail(Infinity), { timeout: 30_000 })
      .toMatch(/a quorum of the other voters must commit.*quorate recover/);
    await ahead.server.restart();
    await Promise.all(starts);
    // A client whose connection was refused backs off before it retries.
    for (const member of cluster.members) {
      await expect.poll(() => valueOn(member, false).catch(String), { timeout: 20_000 }).toBe('second');
    }
  });
});
