import { afterEach, describe, expect, it } from 'vitest';
import type { RawClient, RpcError } from '../../support/raw-client.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import type { ServerKind } from '../../support/server-process.ts';

const QUOTA = 16 * 1024 * 1024;
const ROUNDS = Number(process.env['SPACE_ROUNDS'] ?? 3);
const NO_SPACE = 'etcdserver: mvcc: database space exceeded';
const MARK = 'compact_rev_key';
/** As in a Kubernetes cluster: mostly small objects, some of a megabyte. */
const SIZES = [300, 2000, 5000, 20_000, 100_000, 400_000, 1_000_000];

let cluster: TestCluster | undefined;

afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

/** Puts objects of all sizes until one is refused, and returns their number. */
async function fill(client: RawClient, round: number): Promise<number> {
  for (let i = 0; i < 2000; i++) {
    const value = Buffer.alloc(SIZES[(i * 5 + round) % SIZES.length] ?? 0, i & 255);
    try {
      await client.put({ key: `/registry/${i}`, value });
    } catch (error) {
      expect((error as RpcError).message).toContain(NO_SPACE);
      return i;
    }
  }
  throw new Error('the quota was never reached');
}

/** Compacts as kube-apiserver does every five minutes: only if its write of the compaction key succeeds. */
async function compactAsApiServer(client: RawClient, time: number): Promise<void> {
  const { header } = await client.range({ key: MARK });
  const put = { request_put: { key: MARK, value: String(header.revision) } };
  const compare = [{ key: MARK, target: 'VERSION', result: 'EQUAL', version: time }] as const;
  const { succeeded } = await client.txn({ compare, success: [put], failure: [{ request_range: { key: MARK } }] });
  expect(succeeded).toBe(true);
  await client.compact({ revision: header.revision, physical: true });
}

describe.each<{ kinds: readonly ServerKind[] }>([{ kinds: ['quorate'] }, { kinds: ['quorate', 'quorate', 'etcd'] }])(
  'a cluster of $kinds',
  ({ kinds }) => {
    it(
      `recovers from NOSPACE ${ROUNDS} times with --auto-disarm, through deletes and compactions, without a defragmentation`,
      { timeout: 60_000 + ROUNDS * 60_000 },
      async () => {
        // etcd counts its entire file, including free pages, so it needs a larger quota or a defragmentation.
        const quota = (kind: ServerKind): string => `--quota-backend-bytes=${kind === 'etcd' ? 64 * QUOTA : QUOTA}`;
        const flagsOf = (kind: ServerKind): string[] => [quota(kind), ...(kind === 'quorate' ? ['--auto-disarm'] : [])];
        cluster = await TestCluster.start(kinds, [], { flagsOf });
        const { client } = cluster.members[0]!;
        const filled: number[] = [];
        for (let round = 0; round < ROUNDS; round++) {
          filled.push(await fill(client, round));
          await client.deleteRange({ key: '/registry/', range_end: '/registry0' });
          await compactAsApiServer(client, round);
          // Every member compacts at its own pace, and counts what it still holds.
          for (const member of cluster.members.filter(({ server }) => server.kind === 'quorate')) {
            const used = async (): Promise<number> => Number((await member.client.status()).dbSizeInUse);
            await expect
              .poll(used, { timeout: 30_000, message: `${member.server.kind} in round ${round}` })
              .toBeLessThan(QUOTA / 4);
          }
          // The alarm must clear without a defragmentation or a manual disarm.
          await expect.poll(async () => (await client.alarm({})).alarms, { timeout: 30_000 }).toEqual([]);
          const put = (): Promise<string> => client.put({ key: 'k', value: 'v' }).then(() => 'done', String);
          await expect.poll(put, { timeout: 30_000 }).toBe('done');
        }
        // About the same amount of data fits in each round.
        expect(Math.min(...filled)).toBeGreaterThan(0.7 * Math.max(...filled));
        await expect.poll(async () => Number((await client.status()).dbSize), { timeout: 30_000 }).toBeLessThan(QUOTA);
        expect(new Set(await cluster.hashes()).size).toBe(1);
      },
    );
  },
);

describe('a NOSPACE alarm whose member is killed or removed', () => {
  const alarms = async (client: RawClient): Promise<unknown> => (await client.alarm({})).alarms;

  it('is cleared after a restart with --auto-disarm, even if the member was killed right after raising it', async () => {
    cluster = await TestCluster.start(['quorate'], ['--quota-backend-bytes=1000000']);
    const { client, server } = cluster.members[0]!;
    await expect(client.put({ key: 'too large', value: Buffer.alloc(1_100_000) })).rejects.toThrow(NO_SPACE);
    await expect.poll(() => alarms(client), { interval: 5 }).toHaveLength(1);
    await server.kill();
    await server.restart(['--auto-disarm']);
    await expect.poll(() => alarms(client)).toEqual([]);
    await client.put({ key: 'k' });
  });

  it('is cleared by the other members, with --auto-disarm, once its member is removed', async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--auto-disarm']);
    const [first, , last] = cluster.members;
    const { client } = first!;
    const { id } = last!;
    await client.alarm({ action: 'ACTIVATE', memberID: id, alarm: 'NOSPACE' });
    // A removal needs peers that have been connected for five seconds. Until then, only the alarm's member may clear
    // it.
    const remove = (): Promise<unknown> => client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: id });
    await expect.poll(() => remove().then(() => 'removed', String), { timeout: 20_000 }).toBe('removed');
    await expect.poll(() => alarms(client)).toEqual([]);
    await client.put({ key: 'k' });
  });
});
