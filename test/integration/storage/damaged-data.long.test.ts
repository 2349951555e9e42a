/** Damage at chosen positions in a member's files never yields a wrong result. The member repairs or reports it. */
import { cpSync, existsSync, readFileSync, readdirSync, writeFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WriteBatch } from '#core/mvcc/backend.ts';
import { CURRENT_REVISION, encodeMetaRevision, readMetaRevision } from '#core/mvcc/meta.ts';
import { commit } from '#adapters/storage/bbolt/fill-database.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { databasePath, flipBit, walRecords, zeroBlock, type WalRecord } from '../../support/file-damage.ts';
import {
  ALL_ROWS,
  DAMAGED,
  KEYS,
  THREE,
  expectAgreement,
  expectRepair,
  flipIn,
  flipValue,
  keyOf,
  pageOf,
  rowsOf,
  startFilled,
  startSingle,
  temporaryDir,
  terminate,
  valueOf,
  zeroPage,
} from '../../support/filled-cluster.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { Writer, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { examine } from '../doctor/support.ts';

vi.setConfig({ testTimeout: 120_000 });

withBundleForFile();

const UNAVAILABLE = 14;

async function restoredRows(file: string): Promise<string[][]> {
  const dataDir = join(temporaryDir(), 'restored');
  await quorateOutput('snapshot', 'restore', file, `--data-dir=${dataDir}`);
  const server = await startQuorate({ dataDir, name: 'default' });
  const client = new RawClient(server.endpoint);
  try {
    return await rowsOf(client);
  } finally {
    client.close();
    await server.stop();
  }
}

describe('a cluster member with damaged files', () => {
  test('fails the read of a value with a flipped bit, and repairs itself from a peer without a restart while writes continue', async () => {
    const cluster = await startFilled(THREE, true);
    const [victim, other] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    await terminate(victim.server);
    flipValue(victim.server);
    await victim.server.restart();
    await victim.client.ready();
    const { pid } = victim.server;
    const { raftTerm } = await other.client.status();
    const writer = new Writer('/w/', () => [other.client]).start();
    await expect(victim.client.range({ key: keyOf(DAMAGED) })).rejects.toMatchObject({
      code: UNAVAILABLE,
      message: expect.stringContaining('damaged in table rev') as unknown,
    });
    await expectRepair(victim, 'peer');
    await writer.stop();
    expect(await writer.missing(victim.client)).toEqual([]);
    expect([victim.server.pid, (await other.client.status()).raftTerm]).toEqual([pid, raftTerm]);
    expect(existsSync(join(victim.server.dataDir, 'member/snap/damaged.mdb'))).toBe(true);
    await expectAgreement(cluster);
  });

  test('rebuilds a damaged index from its own revisions, and applies no write on top of it', async () => {
    const cluster = await startFilled(THREE, true);
    const [victim, other] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    await terminate(victim.server);
    flipIn(victim.server, 'cur', keyOf(DAMAGED));
    await victim.server.restart();
    const absent = { key: keyOf(DAMAGED), target: 'CREATE', result: 'EQUAL', create_revision: 0 } as const;
    const created = await other.client.txn({
      compare: [absent],
      success: [{ request_put: { key: keyOf(DAMAGED), value: 'twice' } }],
    });
    expect(created.succeeded).toBe(false);
    await expectRepair(victim, 'revisions');
    await expectAgreement(cluster);
  });

  test('keeps voting without a database, so the last healthy member leads and repairs two damaged ones', async () => {
    const cluster = await startFilled(THREE, true);
    const [lagging, second] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    const leader = await cluster.leader();
    await terminate(lagging.server);
    await leader.client.put({ key: '/only-on-the-damaged', value: 'kept' });
    for (const { server } of [leader, second]) {
      await server.kill();
      flipValue(server);
    }
    await Promise.all(cluster.members.map(({ server }) => server.restart()));
    for (const victim of [leader, second]) await expectRepair(victim, 'peer');
    expect((await lagging.client.range({ key: '/only-on-the-damaged' })).kvs).toHaveLength(1);
    await expectAgreement(cluster);
  });

  test('repairs a damaged value from an etcd leader when its own WAL cannot rebuild the database', async ({ skip }) => {
    skip(lacks(ETCD));
    const cluster = await startFilled(['etcd', 'etcd'], false, ['--snapshot-count=100']);
    const leader = await cluster.leader();
    // etcd keeps 5,000 entries for followers, and a member that has replayed them could repair itself from its WAL.
    for (let round = 0; round < 52; round++)
      await Promise.all(Array.from({ length: 100 }, () => leader.client.put({ key: 'filler', value: '' })));
    const peerUrl = await cluster.newPeerUrl();
    await until('the addition', () =>
      leader.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl] }).then(() => true),
    );
    const victim = await cluster.join('quorate', peerUrl);
    await terminate(victim.server);
    flipValue(victim.server);
    await expectRepair(victim, 'leader');
    expect(existsSync(join(victim.server.dataDir, 'member/rejoining'))).toBe(false);
    await expectAgreement(cluster);
  });

  test('as leader, repairs itself from a peer, and a follower that needs a snapshot receives intact data', async () => {
    const certificates = new CertificateFolder();
    onTestFinished(() => certificates.remove());
    const authority = await certificates.authority('ca');
    const flags = [
      ...authority.peerFlags(await authority.issue('peer')),
      '--snapshot-count=20',
      '--snapshot-catchup-entries=10',
    ];
    const cluster = await startFilled(THREE, true, flags, { peerScheme: 'https' });
    const [victim, lagging] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    await terminate(lagging.server);
    await terminate(victim.server);
    flipValue(victim.server);
    await victim.server.restart();
    await cluster.moveLeader(victim);
    // The leader keeps entries for a lagging member, up to 16 MB.
    for (let round = 0; round < 40; round++) await victim.client.put({ key: 'filler', value: 'x'.repeat(1e6) });
    await lagging.server.restart();
    await expectRepair(victim, 'peer');
    await victim.client.compact({ revision: (await victim.client.status()).header.revision, physical: true });
    expect(await rowsOf(lagging.client)).toEqual(ALL_ROWS);
    expect(await sample(lagging.server.endpoint, 'quorate_damage_detected_total')).toBe(0);
    await expectAgreement(cluster);
  });

  test("if killed while it waits for the leader's data, is refused by `snapshot save`, and --salvage saves all but the damaged key", async () => {
    const cluster = await startFilled(THREE, true);
    const [{ server }] = (await cluster.followers()) as [ClusterMember];
    for (let at = 0; at < 50; at++) await (await cluster.leader()).client.put({ key: '/later', value: 'x' });
    await Promise.all(cluster.members.map((member) => terminate(member.server)));
    // The peers hold their logs, and elect no leader.
    const noElection = ['--election-timeout=50000', '--initial-election-tick-advance=false'];
    for (const peer of cluster.members)
      if (peer.server !== server) void peer.server.restart(noElection).catch(() => {});
    flipValue(server);
    const { path, offset } = walRecords(server.dataDir).at(-40) as WalRecord;
    truncateSync(path, offset);
    void server.restart().catch(() => {});
    await until('the rejoin', () =>
      Promise.resolve(server.logTail(200).includes('does not vote until it has caught up')),
    );
    await sleep(500);
    await server.kill();
    const save = ['snapshot', 'save', `--data-dir=${server.dataDir}`, join(temporaryDir(), 'saved.db')];
    expect((await runQuorate(...save)).error).toContain('the leader has not replaced it yet');
    await runQuorate(...save, '--salvage');
    expect(await restoredRows(save.at(-1) as string)).toEqual(ALL_ROWS.toSpliced(DAMAGED, 1));
  });

  test('recovers from the leader the acknowledged entries that a zeroed WAL block destroyed', async () => {
    const cluster = await startFilled(THREE, false);
    const [victim] = (await cluster.followers()) as [ClusterMember];
    await loseUnflushedEntries(victim);
    await expectRepair(victim, 'leader');
    expect(victim.server.logTail(200)).toContain('the leader may count on entries that this member lost');
    await expectAgreement(cluster);
  });
});

/** Leaves a stopped member whose WAL has a zeroed block among acknowledged entries that its database lacks. */
async function loseUnflushedEntries({ server, client }: ClusterMember): Promise<void> {
  await terminate(server);
  const flushed = readFileSync(databasePath(server.dataDir));
  await server.restart();
  await client.ready();
  for (let at = 0; at < 60; at++) await client.put({ key: `/late/${at}`, value: 'x'.repeat(300) });
  await terminate(server);
  writeFileSync(databasePath(server.dataDir), flushed);
  const { path, offset } = walRecords(server.dataDir)
    .filter(({ type }) => type === 2)
    .at(-30) as WalRecord;
  zeroBlock(path, offset);
}

describe('members whose data diverge although all checksums are valid', () => {
  async function raiseRevision({ server }: ClusterMember, by: number): Promise<void> {
    await terminate(server);
    const database = openDatabase({ path: databasePath(server.dataDir) });
    const [view, batch] = [database.view(), new WriteBatch()];
    batch.put('meta', CURRENT_REVISION, encodeMetaRevision((readMetaRevision(view, CURRENT_REVISION) ?? 0) + by));
    view.close();
    await commit(database, batch);
    database.close();
    await server.restart();
  }

  test("repair the minority member from the majority's state", async () => {
    const cluster = await startFilled(THREE, false);
    const [victim, other] = (await cluster.followers()) as [ClusterMember, ClusterMember];
    await raiseRevision(victim, 7);
    const writer = new Writer('/w/', () => [other.client]).start();
    await expectRepair(victim, 'peer');
    await writer.stop();
    expect(await sample(other.server.endpoint, 'quorate_damage_detected_total')).toBe(0);
    await expectAgreement(cluster);
  });

  test('raise CORRUPT and repair nothing if no majority agrees', async () => {
    const cluster = await startFilled(THREE, false);
    const leader = await cluster.leader();
    const followers = await cluster.followers();
    for (const { server } of followers) server.signal('SIGTERM');
    await Promise.all(followers.map((member, at) => raiseRevision(member, at + 1)));
    const writer = new Writer('/w/', () => [leader.client]).start();
    await until('the alarm', async () =>
      (await leader.client.alarm({ action: 'GET' })).alarms.some(({ alarm }) => alarm === 'CORRUPT'),
    );
    await writer.stop();
    const { alarms, data } = await examine(leader.server, '--deep');
    expect(alarms).toMatch(/^failure .*CORRUPT alarm/);
    expect(data).toMatch(/^warning .*its results have differed/m);
    expect(data).toMatch(/^failure .*lacks a peer's revision/m);
    for (const { server } of cluster.members)
      expect(await sample(server.endpoint, 'quorate_damage_detected_total')).toBe(0);
  });
});

describe('a single member with damaged files', () => {
  test.each([['leaf'], ['value']] as const)(
    'repairs a zeroed %s page from its WAL, after one crash at most',
    async (kind) => {
      const member = await startSingle(false);
      await terminate(member.server);
      zeroPage(member.server, 'rev', kind);
      await member.server.restart().catch(() => {});
      await rowsOf(member.client).catch(() => []);
      await sleep(500);
      if (!member.server.running) await member.server.restart();
      const { pid } = member.server;
      await expectRepair(member, 'wal');
      expect(member.server.pid).toBe(pid);
    },
  );

  test('crashes on reading a database block that returns EIO, and repairs itself from its WAL at the next start', async ({
    skip,
  }) => {
    skip(lacks(faultyDisksUnavailable));
    const sectors = new FaultyDisks();
    onTestFinished(() => sectors.remove());
    const member = await startSingle(false, [], { quorate: sectors.command });
    await terminate(member.server);
    const { path, offset } = pageOf(member.server, 'rev', 'value', `value ${DAMAGED};`);
    sectors.injectBadSector(path, offset);
    await member.server.restart();
    await member.client.ready();
    await expect(member.client.range({ key: keyOf(DAMAGED) })).rejects.toThrow();
    await member.server.exited();
    await member.server.restart();
    expect(member.server.logTail()).toContain('EIO');
    await expectRepair(member, 'wal');
  });

  test.each([['meta'], ['older meta']] as const)('starts although its %s page is destroyed', async (kind) => {
    const member = await startSingle(true);
    await terminate(member.server);
    zeroPage(member.server, '', kind);
    await expectRepair(member, 'meta-page');
  });

  test('repairs its database from its backup and its WAL, with the same IDs and revision', async () => {
    const member = await startSingle(true, [`--backup-to=file://${temporaryDir()}`]);
    await until('a snapshot in the backup', () =>
      Promise.resolve(member.server.logTail().includes('wrote a snapshot')),
    );
    const { header } = await member.client.put({ key: '/not-yet-in-the-backup', value: 'kept' });
    await member.server.kill();
    flipValue(member.server);
    await expectRepair(member, 'backup');
    const after = await member.client.range({ key: '/not-yet-in-the-backup' });
    expect(after.kvs).toHaveLength(1);
    expect(after.header).toMatchObject({
      cluster_id: header.cluster_id,
      member_id: header.member_id,
      revision: header.revision,
    });
  });

  test('finds damage in the applied part of its WAL by a scrub, and drops that part', async () => {
    const member = await startSingle(false);
    const { path, offset } = walRecords(member.server.dataDir).filter(({ type }) => type === 2)[100] as WalRecord;
    await member.client.put({ key: '/later', value: 'x' });
    flipBit(path, offset + 40);
    member.server.signal('SIGUSR2');
    await expectRepair(member, 'database');
    expect(
      readdirSync(join(member.server.dataDir, 'member/wal')).filter((name) => name.endsWith('.damaged')),
    ).toHaveLength(1);
  });

  test('without a repair source, exits on reading a damaged value and refuses to restart; --salvage saves all other keys', async () => {
    const { server, client } = await startSingle(true);
    await terminate(server);
    expect(await quorateOutput('verify', server.dataDir)).toContain('intact');
    flipValue(server);
    const damage = `${databasePath(server.dataDir)}: the database is damaged in table rev`;
    expect(await runQuorate('verify', server.dataDir)).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining(damage) as unknown,
    });
    await server.restart();
    await client.ready();
    await expect(rowsOf(client)).rejects.toMatchObject({ code: UNAVAILABLE });
    expect(await server.exited()).toBe(1);
    await expect(server.restart()).rejects.toThrow(new RegExp(`${damage}.*no peer and no backup.*--salvage`));
    const file = join(temporaryDir(), 'salvaged.db');
    expect(await runQuorate('snapshot', 'save', file, `--data-dir=${server.dataDir}`)).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining('--salvage') as unknown,
    });
    const { out, error } = await runQuorate('snapshot', 'save', file, `--data-dir=${server.dataDir}`, '--salvage');
    expect(out).toContain('Incomplete snapshot');
    expect(error).toContain(`of key "${keyOf(DAMAGED)}"`);
    expect(await restoredRows(file)).toEqual(ALL_ROWS.toSpliced(DAMAGED, 1));
  });

  test('--salvage reports a snapshot as complete only if it can read the WAL', async () => {
    const { server } = await startSingle(false);
    await terminate(server);
    const file = join(temporaryDir(), 'salvaged.db');
    const salvage = ['snapshot', 'save', file, `--data-dir=${server.dataDir}`, '--salvage'];
    expect((await runQuorate(...salvage)).out).toContain('Snapshot saved');
    const { path, offset } = walRecords(server.dataDir).at(-30) as WalRecord;
    truncateSync(path, offset);
    const { out, error } = await runQuorate(...salvage);
    expect(out).toContain('Incomplete snapshot');
    expect(error).toContain('the WAL');
  });

  test('refuses to start if a zeroed WAL block precedes acknowledged entries that its database lacks', async () => {
    const member = await startSingle(false);
    await loseUnflushedEntries(member);
    await expect(member.server.restart()).rejects.toThrow(/is corrupt at offset \d+: .*snapshot save/);
  });

  test('refuses a WAL that is older than its database, from which `snapshot save` still saves everything', async () => {
    const { server, client } = await startSingle(true);
    const [wal, older] = [join(server.dataDir, 'member/wal'), join(temporaryDir(), 'wal')];
    cpSync(wal, older, { recursive: true });
    await client.put({ key: keyOf(KEYS), value: valueOf(KEYS) });
    await terminate(server);
    cpSync(older, wal, { recursive: true });
    await expect(server.restart()).rejects.toThrow('does not fit the database');
    const file = join(temporaryDir(), 'saved.db');
    const { exitCode, error } = await runQuorate('snapshot', 'save', file, `--data-dir=${server.dataDir}`);
    expect([exitCode, error]).toEqual([0, expect.stringMatching(/^Warning: the WAL in .* does not fit/)]);
    expect(await restoredRows(file)).toEqual([...ALL_ROWS, [keyOf(KEYS), valueOf(KEYS)]]);
  });

  test('repairs a damaged index three times in a row, and advises replacing the disk only the third time', async () => {
    const member = await startSingle(false);
    for (const round of [1, 2, 3]) {
      await terminate(member.server);
      flipIn(member.server, 'cur', keyOf(DAMAGED));
      await member.server.restart();
      await until('the repair', async () => (await rowsOf(member.client)).length === KEYS);
      expect(member.server.logTail().includes('replace the disk')).toBe(round === 3);
    }
  });
});
