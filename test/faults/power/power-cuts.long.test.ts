/**
 * All members lose power at once, on real file systems: after a response, or at a sync, rename or unlink of a start, a
 * commit, a new WAL segment or a defragmentation. They must start with every acknowledged write, and report no damage.
 * POWER_CUTS sets the cuts per cluster, and SEED chooses their points.
 */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { lacks, need, optional } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, Writer } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { LoopDisk, powerCutsUnavailable, type FileSystemType } from './loop-disk.ts';
import { campaignSeed } from '../../support/test-length.ts';

const CUTS = Number(process.env['POWER_CUTS'] ?? 0);
const SEED = campaignSeed('power cuts', 1);
const REQUESTED = optional(need('POWER_CUTS, which the release check sets', () => CUTS > 0));
const POINTS_MAX = { start: 16, load: 200 } as const;
const LARGE_VALUE = Buffer.alloc(400_000, 'x');
const DAMAGE = /found damaged|rolled back|has lost/;

interface Machine {
  readonly dir: string;
  readonly disk: LoopDisk;
  readonly cluster: TestCluster;
  /** See cut-power.c. */
  readonly powerSwitch: string;
}

interface Variant {
  readonly variables?: readonly string[];
  readonly flags?: readonly string[];
}

async function boot(type: FileSystemType, members: number, { variables = [], flags }: Variant = {}): Promise<Machine> {
  const dir = tempDir('power-cuts-');
  const [library, powerSwitch] = [join(dir, 'cut-power.so'), join(dir, 'switch')];
  execFileSync('cc', ['-std=gnu23', '-shared', '-fPIC', '-o', library, join(import.meta.dirname, 'cut-power.c')]);
  const disk = new LoopDisk(dir, type);
  onTestFinished(() => disk.remove());
  // On a tight volume, the WAL begins and deletes a segment every few megabytes.
  disk.leaveFree(0.2 + 0.05 * members);
  const { kind, file, args } = quorateCommand();
  const preloaded = [`LD_PRELOAD=${library}`, `POWER_SWITCH=${powerSwitch}`, ...variables, file, ...args];
  const cluster = await TestCluster.start(
    Array.from({ length: members }, () => kind),
    flags,
    {
      quorate: { kind, file: 'env', args: preloaded },
      logDir: dir,
      prepare: ({ name }) => join(disk.path, name),
    },
  );
  onTestFinished(() => cluster.stop());
  return { dir, disk, cluster, powerSwitch };
}

async function cutPower({ cluster, disk, powerSwitch }: Machine, commitsJournal: boolean): Promise<void> {
  await Promise.all(cluster.members.map(({ server }) => server.kill()));
  rmSync(powerSwitch, { force: true });
  disk.cutPower(commitsJournal);
}

/** Keeps the files changing until a member reaches the armed point. */
async function churn({ members }: TestCluster): Promise<void> {
  for (let step = 0; members.every(({ server }) => server.running); step++) {
    const { client } = members[step % members.length]!;
    const options = { timeoutMs: 2000 };
    try {
      if (step % 2 === 0) await client.put({ key: 'large', value: LARGE_VALUE }, options);
      else await client.compact({ revision: (await client.range({ key: 'any' }, options)).header.revision }, options);
      if (step % 20 === 9) await client.defragment(options);
    } catch {
      await sleep(20);
    }
  }
}

/** Rejects at the first lost write, failed start or report of damage. */
async function survive(machine: Machine, cuts: number): Promise<void> {
  const { cluster, dir, powerSwitch } = machine;
  const { members } = cluster;
  const writers: Writer[] = [];
  for (let cut = 0; cut < cuts; cut++) {
    const draw = (what: string, below: number): number =>
      hash('sha256', `${SEED} ${expect.getState().currentTestName} ${cut} ${what}`, 'buffer').readUInt32BE() % below;
    const arm = (phase: keyof typeof POINTS_MAX): void =>
      writeFileSync(powerSwitch, Buffer.alloc(1 + draw(phase, POINTS_MAX[phase])));
    const writer = new Writer(`${cut}/`, () => members.map(({ client }) => client)).start();
    onTestFinished(async () => {
      await writer.stop();
    });
    writers.push(writer);
    await until('writes are acknowledged', () => Promise.resolve(writer.acknowledged.length >= 20));
    if (cut % 5 > 0) {
      arm('load');
      await churn(cluster);
    }
    await Promise.all([cutPower(machine, cut % 2 === 1), writer.stop()]);
    if (cut % 3 === 2) {
      arm('start');
      const starts = members.map(({ server }) => server.restart().catch(() => {}));
      await Promise.race(starts);
      await Promise.all([cutPower(machine, cut % 2 === 0), ...starts]);
    }
    await Promise.all(members.map((member) => cluster.launch(member)));
    for (const { client, name } of members) {
      await until(`${name} serves`, async () => (await client.range({ key: 'any' })).count === 0n);
      const lost = (await Promise.all(writers.map((each) => each.missing(client)))).flat();
      expect(lost, `acknowledged writes lost on ${name} at cut ${cut}`).toEqual([]);
      const log = readFileSync(join(dir, `${name}.log`), 'utf8').split('\n');
      expect(
        log.filter((line) => DAMAGE.test(line)),
        `damage on ${name} at cut ${cut}`,
      ).toEqual([]);
    }
  }
}

/** Ends the member at each point of a defragmentation in turn. Returns how many of those left a partial copy. */
async function interruptDefragmentations(machine: Machine, end: () => Promise<void>): Promise<number> {
  const { cluster, dir, powerSwitch } = machine;
  const member = cluster.members[0]!;
  const { client, server, name } = member;
  // Enough for the copy to be synced in between.
  for (let i = 0; i < 12; i++) await client.put({ key: `large/${i}`, value: LARGE_VALUE });
  let copies = 0;
  for (let point = 1, isDone = false; !isDone; point++) {
    await client.put({ key: `point/${point}`, value: 'x' });
    const hashes = await cluster.hashes();
    writeFileSync(powerSwitch, Buffer.alloc(point));
    isDone = await client.defragment({ timeoutMs: 60_000 }).then(
      () => true,
      () => false,
    );
    if (!isDone) await until('the member is killed', () => Promise.resolve(!server.running));
    if (existsSync(join(server.dataDir, 'member/snap', `${DATABASE_FILE}.tmp`))) copies++;
    await end();
    await cluster.launch(member);
    expect(await cluster.hashes(), `the hash after point ${point}`).toEqual(hashes);
    expect(readFileSync(join(dir, `${name}.log`), 'utf8'), `the log after point ${point}`).not.toMatch(DAMAGE);
  }
  return copies;
}

describe.skipIf(lacks(REQUESTED, powerCutsUnavailable))(`SEED=${SEED}`, { timeout: 3_600_000 }, () => {
  describe.each(['ext4', 'xfs'] as const)('on %s', (type) => {
    test.each([1, 3])('%i members keep every acknowledged write', async (members) => {
      const machine = await boot(type, members);
      await survive(machine, CUTS);
      expect(new Set(await machine.cluster.hashes()).size).toBe(1);
    });

    test.each(['a kill', 'a cut', 'a cut after a foreign sync'])(
      'a defragmentation survives %s at each point',
      async (fault) => {
        // No timer adds a point.
        const machine = await boot(type, 1, { flags: ['--backend-batch-interval=1h'] });
        const copies = await interruptDefragmentations(machine, async () => {
          if (fault !== 'a kill') return cutPower(machine, fault !== 'a cut');
          await machine.cluster.members[0]!.server.kill();
          rmSync(machine.powerSwitch);
        });
        expect(copies).toBeGreaterThanOrEqual(6);
      },
    );

    test('the test fails without the sync of the WAL', async () => {
      // Without a commit of the database, the start cannot notice that the WAL is too short.
      const machine = await boot(type, 1, { variables: ['UNSYNCED_WAL=1'], flags: ['--backend-batch-interval=1h'] });
      // The WAL's header would be lost too, and the member would not start at all.
      execFileSync('sync', ['-f', machine.disk.path]);
      await expect(survive(machine, 1)).rejects.toThrow('acknowledged writes lost');
    });
  });
});
