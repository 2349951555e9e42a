/**
 * Floods fill real volumes that are smaller than the quota. A delete and a compaction must be enough to recover. Until a
 * volume is full, the backup, followers and snapshots must not notice that it is small.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { SmallVolume, smallVolumesMissing } from '../../faults/machine/small-volume.ts';
import { sample } from '../../support/metrics.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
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

interface OnVolumes extends TestCluster {
  volumeOf(member: ClusterMember): SmallVolume;
  logOf(member: ClusterMember): string;
}

async function startOnVolumes(members: number, megabytes: number, ...flags: string[]): Promise<OnVolumes> {
  const root = tempDir('full-volume-');
  const volumes = new Map<string, SmallVolume>();
  const kinds = Array.from({ length: members }, () => 'quorate' as const);
  // A defragmentation would hide whether the free pages are reused.
  const cluster = await TestCluster.start(kinds, ['--auto-defrag=false', '--election-timeout=5000', ...flags], {
    logDir: root,
    quorate: quorateCommand(),
    prepare: ({ name }) => {
      const volume = SmallVolume.mount(join(root, name), megabytes);
      if (volume === undefined) throw new Error('cannot mount a tmpfs');
      onTestFinished(() => volume.remove());
      volumes.set(name, volume);
      return join(root, name, 'data');
    },
  });
  onTestFinished(() => cluster.stop());
  return Object.assign(cluster, {
    volumeOf: ({ name }: ClusterMember) => volumes.get(name)!,
    logOf: ({ name }: ClusterMember) => readFileSync(join(root, `${name}.log`), 'utf8'),
  });
}

/** A backup on a share that can be away. */
class Share {
  readonly #root = tempDir('full-volume-');
  readonly url = `file://${this.#root}/mounted/backup`;

  constructor() {
    mkdirSync(join(this.#root, 'mounted'));
  }

  /** The backup is complete before and after `work`. */
  async awayDuring(cluster: TestCluster, work: () => Promise<unknown>): Promise<void> {
    const isComplete = async (): Promise<boolean> => {
      const { endpoint } = (await cluster.leader()).server;
      const isWriter = (await sample(endpoint, 'quorate_backup_is_writer')) === 1;
      return isWriter && (await sample(endpoint, 'quorate_backup_behind_seconds')) === 0;
    };
    await until('the backup is complete', isComplete, patient.timeoutMs);
    renameSync(join(this.#root, 'mounted'), join(this.#root, 'away'));
    await work();
    renameSync(join(this.#root, 'away'), join(this.#root, 'mounted'));
    await until('the backup has caught up', isComplete, patient.timeoutMs);
  }

  async restore(...flags: string[]): Promise<RawClient> {
    const dataDir = join(tempDir('full-volume-'), 'data');
    await quorateOutput('restore', '--from', this.url, '--data-dir', dataDir, ...flags);
    const server = await startQuorate({ dataDir });
    const client = new RawClient(server.endpoint);
    onTestFinished(() => server.stop());
    onTestFinished(() => client.close());
    return client;
  }
}

async function snapshotBytes({ client }: ClusterMember): Promise<number> {
  const responses = await client.snapshot(patient).drain(patient.timeoutMs);
  return responses.reduce((sum, { blob }) => sum + blob.length, 0);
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
    const members = this.#cluster.running;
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

test.skipIf(lacks(smallVolumesMissing))(
  'a flood while the backup is away is logged, and full members still restart, back up and serve snapshots',
  { timeout: 600_000 },
  async () => {
    const share = new Share();
    const cluster = await startOnVolumes(3, 64, `--backup-to=${share.url}`);
    const load = new Load(cluster, 100_000);
    await share.awayDuring(cluster, () => load.flood());
    expect(cluster.members.map((member) => cluster.logOf(member)).join()).toContain('entries that the backup lacks');
    expect(await load.lostOn(await share.restore())).toEqual([]);
    for (const member of cluster.members)
      expect(await snapshotBytes(member)).toBeGreaterThan(load.keys.length * 100_000);

    const follower = cluster.members[2]!;
    await cluster.moveLeader(cluster.members[0]!);
    await follower.server.kill();
    const freed = await load.free('all keys');
    await cluster.launch(follower);
    await until('a write passes', () => load.put());
    expect(await load.flood()).toBeGreaterThan(freed / 2);
    for (const member of cluster.members) {
      expect(await load.lostOn(member.client)).toEqual([]);
      expect(cluster.logOf(member)).not.toMatch(/cannot write the database|no space left/);
    }
  },
);

test.skipIf(lacks(smallVolumesMissing))(
  'a tight volume that takes writes keeps its WAL for an absent backup and an absent follower',
  { timeout: 600_000 },
  async () => {
    const share = new Share();
    const cluster = await startOnVolumes(3, 640, `--backup-to=${share.url}`);
    const [leader, follower] = [await cluster.leader(), (await cluster.followers())[0]!];
    const load = new Load(cluster, 100_000);
    cluster.volumeOf(leader).leave(155);
    let revision = 0n;
    await share.awayDuring(cluster, async () => {
      await follower.server.kill();
      ({ revision } = (await leader.client.put({ key: 'wanted', value: 'v' }, patient)).header);
      for (let count = 0; count < 200; count++) expect(await sleep(20).then(() => load.put())).toBe(true);
      await cluster.launch(follower);
    });
    expect(await load.lostOn(follower.client)).toEqual([]);
    const segments = readdirSync(join(leader.server.dataDir, 'member/wal')).sort();
    expect(segments.slice(0, 3).map((name) => Number.parseInt(name, 16))).toEqual([0, 1, 2]);
    const restored = await share.restore('--at-revision', String(revision));
    expect((await restored.range({ key: 'a', range_end: 'z' })).kvs.map(({ key }) => text(key))).toEqual(['wanted']);
  },
);

test.skipIf(lacks(smallVolumesMissing))(
  'a leader without space for a copy of its few keys sends a follower a snapshot',
  { timeout: 600_000 },
  async () => {
    const cluster = await startOnVolumes(3, 128, '--snapshot-count=50', '--snapshot-catchup-entries=10');
    const [sender, absent] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    const load = new Load(cluster, 100_000);
    await absent.server.kill();
    for (let count = 0; count < 400; count++) expect(await sleep(10).then(() => load.put())).toBe(true);
    await cluster.moveLeader(sender);
    cluster.volumeOf(sender).leave(30);
    await cluster.launch(absent);
    expect(await load.put()).toBe(true);
    expect(await load.lostOn(absent.client)).toEqual([]);
    expect(await sample(absent.server.endpoint, 'etcd_snap_db_save_total_duration_seconds_count')).toBe(1);
  },
);

test.skipIf(lacks(smallVolumesMissing))(
  'a stalled snapshot that cannot spill ends before its pin costs a write',
  { timeout: 300_000 },
  async () => {
    const cluster = await startOnVolumes(1, 128);
    const { client } = cluster.members[0]!;
    const overwrite = async (puts: number): Promise<void> => {
      for (let count = 1; count <= puts; count++) {
        const { header } = await client.put({ key: `k${count % 500}`, value: Buffer.alloc(100_000, count) }, patient);
        if (count % 50 === 0) await client.compact({ revision: header.revision, physical: true }, patient);
        await sleep(5);
      }
    };
    await overwrite(500);
    const snapshot = client.snapshot(patient);
    await snapshot.next();
    snapshot.pause();
    await overwrite(700);
    snapshot.resume();
    await expect(snapshot.drain()).rejects.toThrow('ended before it filled the data volume');
  },
);
