/** Deletes many keys on clusters of real processes. No member loses the leader, and all end with the same history. */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { afterEach, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { TestCluster } from '../../support/test-cluster.ts';

withBundleForFile();

/** Enough keys to make members lose their leader on a busy machine if the delete were applied in one step. */
const MANY_KEYS = 60_000;
const KEYS_PER_TXN = 120;
const TXNS_AT_ONCE = 8;
const RANGE = { key: 'many/', range_end: 'many0' };

let cluster: TestCluster | undefined;
const hogs: ChildProcess[] = [];

afterEach(async () => {
  for (const hog of hogs.splice(0)) hog.kill('SIGKILL');
  await cluster?.stop();
  cluster = undefined;
});

async function fill(client: RawClient, count: number, lease = 0n): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < count) {
      const success = [];
      for (let i = 0; i < KEYS_PER_TXN && next < count; i++, next++) {
        success.push({ request_put: { key: `many/${String(next).padStart(7, '0')}`, value: `value ${next}`, lease } });
      }
      await client.txn({ success });
    }
  };
  await Promise.all(Array.from({ length: TXNS_AT_ONCE }, write));
}

/** Starts one busy-looping process per CPU. */
function keepBusy(): void {
  for (let i = availableParallelism(); i > 0; i--) hogs.push(spawn(process.execPath, ['-e', 'for (;;);']));
}

describe('a delete of very many keys', () => {
  test(
    'causes no leader change and does not block serializable reads in a three-member cluster with all CPUs busy',
    { timeout: 240_000 },
    async () => {
      cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [], { readyTimeoutMs: 60_000 });
      const leader = await cluster.leader();
      await fill(leader.client, MANY_KEYS);
      const before = await leader.client.status();
      keepBusy();
      let reads = 0;
      let isOver = false;
      const reading = (async () => {
        for (; !isOver; reads++) await leader.client.range({ key: 'other', serializable: true });
      })();
      const { deleted } = await leader.client.deleteRange(RANGE, { timeoutMs: 60_000 });
      isOver = true;
      await reading;
      expect(Number(deleted)).toBe(MANY_KEYS);
      expect(reads).toBeGreaterThan(10);
      const after = await leader.client.status();
      expect([after.leader, after.header.raft_term]).toEqual([before.leader, before.header.raft_term]);
      for (const hog of hogs.splice(0)) hog.kill('SIGKILL');
      expect(new Set(await cluster.hashes()).size).toBe(1);
    },
  );

  test.skipIf(lacks(ETCD))(
    'by DeleteRange, lease revocation or txn leaves etcd and quorate members with the same hash',
    { timeout: 180_000 },
    async () => {
      cluster = await TestCluster.start(['quorate', 'quorate', 'etcd'], [], { readyTimeoutMs: 60_000 });
      const { client } = await cluster.leader();
      const sameHashes = async (): Promise<void> => {
        expect(new Set(await (cluster as TestCluster).hashes()).size).toBe(1);
      };
      await fill(client, 3000);
      const { deleted, prev_kvs: previous } = await client.deleteRange({ ...RANGE, prev_kv: true });
      expect([Number(deleted), previous.length]).toEqual([3000, 3000]);
      await sameHashes();
      const { ID } = await client.leaseGrant({ TTL: 1000 });
      await fill(client, 2000, ID);
      await client.leaseRevoke(ID);
      expect((await client.range({ ...RANGE, count_only: true })).count).toBe(0n);
      await sameHashes();
      await fill(client, 2000);
      const { succeeded, responses } = await client.txn({
        compare: [{ ...RANGE, target: 'VERSION', result: 'EQUAL', version: 1 }],
        success: [
          { request_delete_range: { key: 'many/0000100', range_end: 'many/0001900' } },
          { request_put: { key: 'many/9', value: 'new' } },
          { request_range: { ...RANGE, count_only: true } },
        ],
      });
      expect([succeeded, responses.length, responses[2]?.response_range?.count]).toEqual([true, 3, 201n]);
      await sameHashes();
    },
  );
});
