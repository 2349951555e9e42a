import { expect, it } from 'vitest';
import { expectError } from '../../support/expect-error.ts';
import { HistoryModel } from '../../support/history-model.ts';
import { describeTargets, type TargetGetter } from '../../support/target.ts';

const bytes = (value: string): Uint8Array => new Uint8Array(Buffer.from(value));

/** Applies each write to both the server and the model. */
class Both {
  readonly model = new HistoryModel();
  readonly #target: TargetGetter;

  constructor(target: TargetGetter) {
    this.#target = target;
  }

  async put(key: string, value: string, lease?: bigint): Promise<void> {
    await this.#target().client.put({ key, value, lease: lease ?? 0 });
    this.model.apply([{ put: key, value: bytes(value), lease: lease ?? 0n }]);
  }

  async delete(key: string): Promise<void> {
    await this.#target().client.deleteRange({ key });
    this.model.apply([{ delete: key }]);
  }

  async compact(revision: number): Promise<void> {
    await this.#target().client.compact({ revision, physical: true });
    this.model.compact(revision);
  }

  async expectEqual(revision = 0): Promise<void> {
    const { client } = this.#target();
    const response = await client.hashKv(revision);
    const { hash, compactRevision } = this.model.hashKv(revision);
    expect({ revision, hash: response.hash, compacted: response.compact_revision }).toEqual({
      revision,
      hash,
      compacted: BigInt(compactRevision),
    });
    expect(response.header.revision).toBe(BigInt(this.model.revision));
    if (this.#target().atLeast('3.6')) expect(response.hash_revision).toBe(BigInt(revision || this.model.revision));
  }
}

describeTargets('HashKV', (target) => {
  const both = new Both(target);

  it('of an empty store is the checksum of the bucket name, with no compact revision', async () => {
    await both.expectEqual();
  });

  it('matches the reference model after puts, updates, deletes, leases and empty values', async () => {
    const { ID } = await target().client.leaseGrant({ TTL: 100, ID: 2n ** 62n + 1n });
    await both.put('a', '1');
    await both.put('b', '');
    await both.put('a', '2', ID);
    await both.delete('b');
    await both.put('b', 'x'.repeat(5000));
    await both.expectEqual();
  });

  it('matches the reference model after transactions with several sub-revisions', async () => {
    await target().client.txn({
      success: [
        { request_put: { key: 't2', value: '2' } },
        { request_delete_range: { key: 'a', range_end: 'c' } },
        { request_put: { key: 't1', value: '1' } },
      ],
    });
    both.model.apply([
      { put: 't2', value: bytes('2') },
      { delete: 'a' },
      { delete: 'b' },
      { put: 't1', value: bytes('1') },
    ]);
    await both.expectEqual();
  });

  it('matches the reference model at every readable revision', async () => {
    for (let revision = 1; revision <= both.model.revision; revision++) await both.expectEqual(revision);
  });

  it('at a fixed revision is unchanged by later writes', async () => {
    const { revision } = both.model;
    const before = (await target().client.hashKv(revision)).hash;
    await both.put('later', 'v');
    expect((await target().client.hashKv(revision)).hash).toBe(before);
  });

  it('covers only the retained revisions after a compaction', async () => {
    await both.put('dead', '1');
    await both.delete('dead');
    for (let i = 0; i < 5; i++) await both.put('often', `${i}`);
    await both.compact(both.model.revision - 2);
    await both.expectEqual();
    for (let back = 2; back >= 0; back--) await both.expectEqual(both.model.revision - back);
    await both.put('often', 'again');
    await both.expectEqual();
  });

  it('excludes the tombstone after a compaction at exactly the revision of a delete', async () => {
    await both.put('gone', '1');
    await both.delete('gone');
    await both.compact(both.model.revision);
    await both.expectEqual();
    await both.put('gone', '2');
    await both.expectEqual();
    await both.expectEqual(both.model.revision - 1);
  });

  it('matches the reference model after all keys are deleted and compacted', async () => {
    for (const key of both.model.keys()) await both.delete(key);
    await both.compact(both.model.revision);
    await both.expectEqual();
  });

  it('at the revision of one of the last ten compactions returns the hash that the compaction computed', async () => {
    for (let i = 0; i < 12; i++) {
      await both.put('round', `${i}`);
      await both.put(`round${i % 3}`, `${i}`);
      if (i % 2 === 1) await both.delete(`round${(i + 1) % 3}`);
      await both.compact(both.model.revision);
      await both.expectEqual(both.model.revision);
      await both.expectEqual();
    }
  });

  it('at a negative revision equals the hash of an empty store', async () => {
    const { hash } = new HistoryModel().hashKv();
    for (const revision of [-1, -1000]) expect((await target().client.hashKv(revision)).hash).toBe(hash);
  });

  it('refuses compacted and future revisions', async () => {
    const { client } = target();
    await expectError(client.hashKv(both.model.compactRevision - 1), 'Compacted');
    await expectError(client.hashKv(both.model.revision + 1), 'FutureRev');
  });

  it('still matches the reference model after the server is killed and restarted', async () => {
    await both.put('z', 'last');
    const { client, server } = target();
    await server.kill();
    await server.restart();
    await client.ready();
    both.model.restart();
    await both.expectEqual(both.model.compactRevision);
    await both.expectEqual();
  });
});
