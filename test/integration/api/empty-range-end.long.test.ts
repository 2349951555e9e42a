/** etcd before 3.7.5 reads an empty `range_end` in a log entry as "all keys from this one", and would diverge. */
import { expect, test } from 'vitest';
import { ETCD, lacks } from '../../support/needs.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { keysOf } from '../../support/values.ts';
import { field } from '../../support/wire-field.ts';

test.skipIf(lacks(ETCD))(
  'an explicitly empty range_end that is sent to quorate means one key on an etcd member too',
  { timeout: 120_000 },
  async () => {
    await using cluster = await TestCluster.start(['quorate', 'etcd'], [], { readyTimeoutMs: 60_000 });
    const [ours] = cluster.members;
    if (ours === undefined) throw new Error('no member');
    await cluster.leader();
    for (const key of ['a', 'b', 'c', 'd']) await ours.client.put({ key, value: key });
    const deletion = (key: string): Buffer => Buffer.concat([field(1, key), field(2)]);
    await ours.client.unaryBytes('/etcdserverpb.KV/DeleteRange', deletion('a'));
    // If the value of `b` is `b`, delete `b`. The compare fails if it also covers `c`.
    const targetIsValue = Uint8Array.of(0x10, 3);
    const compare = field(1, targetIsValue, field(3, 'b'), field(7, 'b'), field(64));
    await ours.client.unaryBytes('/etcdserverpb.KV/Txn', Buffer.concat([compare, field(2, field(3, deletion('b')))]));
    for (const { client } of cluster.members) {
      expect(keysOf(await client.range({ key: 'a', range_end: 'z' }))).toEqual(['c', 'd']);
    }
  },
);
