/** Floods fill real volumes that are smaller than the quota. A delete and a compaction must be enough to recover. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { SmallVolume, smallVolumesMissing } from '../../faults/machine/small-volume.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { IS_FULL_LENGTH } from '../../support/test-length.ts';
import { until } from '../../support/until.ts';
import { text } from '../../support/values.ts';

interface Shape {
  readonly members: number;
  readonly valueBytes: number;
  readonly deleted: 'all keys' | 'every second key';
}

const EXTREMES: readonly Shape[] = [1, 3].flatMap((members) =>
  [1_000_000, 300].flatMap((valueBytes) =>
    (['every second key', 'all keys'] as const).map((deleted) => ({ members, valueBytes, deleted })),
  ),
);
/** Values of 20 kB leave runs that are shorter than the largest block. */
const SHAPES: readonly Shape[] = [
  { members: 3, valueBytes: 20_000, deleted: 'every second key' },
  ...(IS_FULL_LENGTH ? EXTREMES : []),
];
/** The member checks every second whether it can clear the alarm. */
const FULL_MS = 3000;
const TXN_OPERATIONS = 128;
const patient = { timeoutMs: 120_000 };

async function startOnVolumes(members: number, megabytes: number): Promise<TestCluster> {
  const root = mkdtempSync(join(tmpdir(), 'full-volume-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const kinds = Array.from({ length: members }, () => 'quorate' as const);
  // A defragmentation would hide whether the free pages are reused.
  const cluster = await TestCluster.start(kinds, ['--auto-defrag=false', '--election-timeout=5000'], {
    quorate: quorateCommand(),
    prepare: ({ name }) => {
      const volume = SmallVolume.mount(join(root, name), megabytes);
      if (volume === undefined) throw new Error('cannot mount a tmpfs');
      onTestFinished(() => volume.remove());
      return join(root, name, 'data');
    },
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

class Load {
  /** The acknowledged keys that have not been deleted. */
  keys: string[] = [];
  readonly #cluster: TestCluster;
  readonly #valueBytes: number;
  #count = 0;

  constructor(cluster: TestCluster, valueBytes: number) {
    this.#cluster = cluster;
    this.#valueBytes = valueBytes;
  }

  /** Writes through all members until they keep refusing. Returns the number of acknowledged writes. */
  async flood(): Promise<number> {
    const before = this.keys.length;
    const burst = Math.min(500, Math.ceil(500_000 / this.#valueBytes));
    for (let refusedMs = 0; refusedMs < FULL_MS;) {
      const results = await Promise.all(Array.from({ length: burst }, () => this.put()));
      if (results.includes(true)) refusedMs = 0;
      else refusedMs += await sleep(250, 250);
      // A member that falls far behind needs a snapshot, and a volume that is half full cannot hold one.
      await Promise.all(this.#cluster.members.map(({ client }) => client.range({ key: 'any' }, patient)));
    }
    return this.keys.length - before;
  }

  /** Returns false if the write is refused for lack of space. */
  async put(): Promise<boolean> {
    const { members } = this.#cluster;
    const { client } = members[this.#count % members.length]!;
    const key = `k${String(this.#count++).padStart(8, '0')}`;
    try {
      await client.put({ key, value: Buffer.alloc(this.#valueBytes, key) }, patient);
    } catch (error) {
      if (String(error).includes('database space exceeded')) return false;
      throw error;
    }
    this.keys.push(key);
    return true;
  }

  /** Deletes and compacts. Returns the number of deleted keys. */
  async free(deleted: Shape['deleted']): Promise<number> {
    const { client } = this.#cluster.members[0]!;
    const all = this.keys.sort();
    this.keys = deleted === 'all keys' ? [] : all.filter((_, at) => at % 2 === 1);
    if (deleted === 'all keys') await client.deleteRange({ key: 'k', range_end: 'l' }, patient);
    else {
      const deletes = all.filter((_, at) => at % 2 === 0).map((key) => ({ request_delete_range: { key } }));
      while (deletes.length > 0) await client.txn({ success: deletes.splice(0, TXN_OPERATIONS) }, patient);
    }
    const { header } = await client.range({ key: 'any' });
    await client.compact({ revision: header.revision, physical: true }, patient);
    return all.length - this.keys.length;
  }

  /** The acknowledged keys that a member lacks, or has with another value. */
  async lostOn(client: RawClient): Promise<string[]> {
    const lost = new Set(this.keys);
    const limit = BigInt(Math.ceil(2_000_000 / this.#valueBytes));
    for (let from = 'k'; ;) {
      const { kvs, more } = await client.range({ key: from, range_end: 'l', limit }, patient);
      for (const { key, value } of kvs) if (Buffer.alloc(this.#valueBytes, key).equals(value)) lost.delete(text(key));
      if (!more) return [...lost];
      from = `${text(kvs.at(-1)!.key)}\0`;
    }
  }
}

test.skipIf(lacks(smallVolumesMissing)).for(SHAPES)(
  'writes resume after each of three floods: $members members, values of $valueBytes bytes, $deleted deleted',
  { timeout: 900_000 },
  async ({ members, valueBytes, deleted }) => {
    const cluster = await startOnVolumes(members, valueBytes < 1000 ? 32 : valueBytes < 1e6 ? 64 : 160);
    const load = new Load(cluster, valueBytes);
    const expectAllWrites = async (): Promise<void> => {
      for (const { client } of cluster.members) expect(await load.lostOn(client)).toEqual([]);
    };
    expect(await load.flood()).toBeGreaterThan(50);
    for (let round = 1; round <= 3; round++) {
      await expectAllWrites();
      const freed = await load.free(deleted);
      await until('a write passes', () => load.put());
      const written = await load.flood();
      console.info(`round ${round}: ${freed} keys deleted, ${written} written`);
      // LMDB takes single pages from the gaps between the remaining values, and a value no longer fits such a gap.
      expect(written).toBeGreaterThan(freed / (deleted === 'all keys' ? 2 : 4));
    }
    expect(cluster.running).toHaveLength(members);
    for (const { server } of cluster.members) expect(server.logTail()).not.toMatch(/cannot write the|no space left/);
    await Promise.all(cluster.members.map(({ server }) => server.kill()));
    await Promise.all(cluster.members.map((member) => cluster.launch(member)));
    await expectAllWrites();
    await load.free('all keys');
    await until('a write passes after the restart', () => load.put());
  },
);

test.skipIf(lacks(smallVolumesMissing))(
  'the WAL alone does not fill a small volume',
  { timeout: 300_000 },
  async () => {
    const { client } = (await startOnVolumes(1, 128)).members[0]!;
    for (let count = 1; count <= 2000; count++) {
      const { header } = await client.put({ key: 'k', value: Buffer.alloc(100_000, count) });
      if (count % 50 === 0) await client.compact({ revision: header.revision, physical: true });
      // Between two samples of the free space, a tmpfs could take more than the headroom.
      await sleep(2);
    }
    expect((await client.alarm({})).alarms).toEqual([]);
  },
);
