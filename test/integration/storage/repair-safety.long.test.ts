/** A repair acts only on proof and with a source, so a cluster with intact data always serves it again. */
import { existsSync, readFileSync, readdirSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { databasePath, flipBit, walRecords, type WalRecord } from '../../support/file-damage.ts';
import {
  ALL_ROWS,
  DAMAGED,
  THREE,
  expectAgreement,
  expectRepair,
  flipValue,
  pageOf,
  rowsOf,
  startFilled,
  startSingle,
  temporaryDir,
  terminate,
} from '../../support/filled-cluster.ts';
import { sample } from '../../support/metrics.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import type { ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 120_000 });

withBundleForFile();

function logged({ server }: ClusterMember, text: string): Promise<unknown> {
  return until(`"${text}" in the log`, () => Promise.resolve(server.logTail(300).includes(text)), 40_000);
}

function replacedFiles({ server }: ClusterMember): string[] {
  return readdirSync(server.dataDir, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /damaged|kept|rejoining/.test(name),
  );
}

describe('read errors', () => {
  async function startOnFaultyDisks(count: number, skip: (condition: boolean) => void) {
    skip(lacks(faultyDisksUnavailable));
    const disks = new FaultyDisks();
    onTestFinished(() => disks.remove());
    const cluster = await startFilled(THREE.slice(0, count), true, [], { quorate: disks.command }, disks.dataDir);
    return { disks, cluster, members: cluster.members };
  }

  test('in the scrubs of all members stop no member and replace no file', async ({ skip }) => {
    const { disks, members } = await startOnFaultyDisks(3, skip);
    const ends = members.map(({ name }, at) => disks.failReads(name, { files: at === 0 ? 'wal' : 'database' }));
    for (const { server } of members) server.signal('SIGUSR2');
    for (const member of members) {
      await logged(member, 'cannot replace it');
      await member.client.put({ key: '/during', value: 'the fault' });
      expect(await sample(member.server.endpoint, 'quorate_data_unreadable')).toBe(1);
    }
    for (const end of ends) end();
    for (const member of members) {
      await logged(member, 'readable again');
      expect([await rowsOf(member.client), replacedFiles(member)]).toEqual([ALL_ROWS, []]);
    }
  });

  test('during the start of all members only delay the start', async ({ skip }) => {
    const { disks, members } = await startOnFaultyDisks(3, skip);
    await Promise.all(members.map(({ server }) => server.kill()));
    const faults = [
      { files: 'wal' },
      { files: 'markers', errno: 'ESTALE' },
      { files: 'database', calls: 'open' },
    ] as const;
    const ends = members.map(({ name }, at) => disks.failReads(name, faults[at] ?? faults[0]));
    const started = Promise.all(members.map(({ server }) => server.restart()));
    for (const member of members) await logged(member, 'cannot read the data; retrying');
    for (const end of ends) end();
    await started;
    for (const member of members) {
      await member.client.ready();
      expect([await rowsOf(member.client), replacedFiles(member)]).toEqual([ALL_ROWS, []]);
    }
  });

  test('make a sole member without a repair source exit, and it keeps its files', async ({ skip }) => {
    const { disks, members } = await startOnFaultyDisks(1, skip);
    const [member] = members as [ClusterMember];
    const { path, offset } = pageOf(member.server, 'rev', 'value', `value ${DAMAGED};`);
    disks.injectBadSector(path, offset);
    member.server.signal('SIGUSR2');
    expect(await member.server.exited()).toBe(1);
    expect(member.server.logTail()).toMatch(/quorate-2.mdb: the database is unreadable: EIO.*Check the disk/);
    disks.heal();
    await expectRepair(member, 'none');
    expect(replacedFiles(member)).toEqual([]);
  });
});

test("three members that all set an intact database aside after EIO and await a peer's copy resume with their own databases", async () => {
  const cluster = await startFilled(THREE, true);
  await Promise.all(cluster.members.map(({ server }) => terminate(server)));
  for (const { server } of cluster.members) {
    const pending = { file: 'database', fault: 'the disk cannot read page 9 of rev (EIO)', step: 'replacing' };
    renameSync(databasePath(server.dataDir), join(server.dataDir, 'member/snap/damaged.mdb'));
    writeFileSync(
      join(server.dataDir, 'member/repairs'),
      JSON.stringify({ pending, detections: 1, recentMs: [], repairs: {} }),
    );
  }
  await Promise.all(cluster.members.map((member) => expectRepair(member, 'none')));
  await expectAgreement(cluster);
});

test('a damaged WAL is not discarded until both other members of three have an intact log', async () => {
  const cluster = await startFilled(THREE, true);
  const [victim, absent] = (await cluster.followers()) as [ClusterMember, ClusterMember];
  for (let at = 0; at < 50; at++) await victim.client.put({ key: '/later', value: 'x' });
  await Promise.all([victim, absent].map(({ server }) => terminate(server)));
  const { path, offset } = walRecords(victim.server.dataDir).at(-40) as WalRecord;
  truncateSync(path, offset);
  const started = victim.server.restart();
  await logged(victim, 'waiting for enough healthy members');
  expect(replacedFiles(victim)).toEqual([]);
  await Promise.all([started, absent.server.restart()]);
  await expectRepair(victim, 'leader');
});

test('a running member whose WAL file is truncated keeps its log and its vote, even if it is then killed', async () => {
  const cluster = await startFilled(THREE, true);
  const [victim, absent] = (await cluster.followers()) as [ClusterMember, ClusterMember];
  const leader = await cluster.leader();
  await terminate(absent.server);
  for (let at = 0; at < 50; at++) await victim.client.put({ key: '/later', value: `${at}` });
  const { path, offset } = walRecords(victim.server.dataDir).at(-40) as WalRecord;
  // The victim's disk is the only one that survives with these writes.
  truncateSync(path, offset);
  await leader.server.kill();
  victim.server.signal('SIGUSR2');
  await logged(victim, 'repaired damaged data');
  await victim.server.kill();
  await Promise.all([victim, absent].map(({ server }) => server.restart()));
  await expectRepair(victim, 'database');
  const { kvs } = await absent.client.range({ key: '/later' });
  expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['49']);
  expect(replacedFiles(victim)).toEqual([expect.stringMatching(/\.wal\.damaged$/)]);
});

test('SIGTERM while a starting member waits for its peers removes the member/running marker, as a clean exit does', async () => {
  const { members } = await startFilled(THREE.slice(0, 2), false);
  await Promise.all(members.map(({ server }) => terminate(server)));
  const [{ server }] = members as [ClusterMember];
  const mark = join(server.dataDir, 'member/running');
  const started = server.restart().catch(() => {});
  await until('the start has recorded its run', () => Promise.resolve(existsSync(mark)), 40_000);
  await terminate(server);
  await started;
  expect(existsSync(mark)).toBe(false);
});

test("a flipped bit in the journal's directory is repaired from the revisions", async () => {
  const member = await startSingle(true);
  await terminate(member.server);
  const { path, offset, bytes } = pageOf(member.server, 'journal', 'leaf');
  // The directory is the only row, and rows fill a page from its end.
  flipBit(path, offset + bytes.length - 20);
  await expectRepair(member, 'revisions');
});

test('with --auto-repair=false, a member reports damage and exits', async () => {
  const { server } = await startSingle(false, ['--auto-repair=false']);
  await terminate(server);
  flipValue(server);
  await server.restart();
  server.signal('SIGUSR2');
  expect(await server.exited()).toBe(1);
  const before = readFileSync(databasePath(server.dataDir));
  await expect(server.restart()).rejects.toThrow(/damaged in table rev.*--auto-repair=false/);
  expect(readFileSync(databasePath(server.dataDir)).equals(before)).toBe(true);
});

test('an in-process restart for a repair ignores changes made to --config-file since the original start', async () => {
  const member = await startSingle(false);
  const { server, name } = member;
  const [file, url] = [join(temporaryDir(), 'config.yaml'), `http://${server.endpoint}`];
  const urls = { 'listen-client-urls': url, 'advertise-client-urls': url, 'listen-peer-urls': member.peerUrl };
  writeFileSync(file, JSON.stringify({ name, 'data-dir': server.dataDir, 'auto-disarm': false, ...urls }));
  await terminate(server);
  flipValue(server);
  await server.restart([`--config-file=${file}`]);
  const { pid } = server;
  writeFileSync(file, JSON.stringify({ name, 'data-dir': temporaryDir(), ...urls }));
  await expectRepair(member, 'wal');
  expect(server.pid).toBe(pid);
});

test('an in-process restart for a repair succeeds with a backup key read from a pipe, and keeps logging to /dev/fd/4', async () => {
  const dir = temporaryDir();
  const log = join(dir, 'log');
  const { file, args } = quorateCommand();
  // $0 is the log file.
  const script = 'exec "$@" 3< <(printf %032d 7) 4>>"$0"';
  const quorate = { kind: 'quorate', file: 'bash', args: ['-c', script, log, file, ...args] } as const;
  const flags = [`--backup-to=file://${dir}/backup`, '--backup-key-file=/dev/fd/3', '--log-outputs=stderr,/dev/fd/4'];
  const [member] = (await startFilled(THREE.slice(0, 1), false, flags, { quorate })).members as [ClusterMember];
  const { server } = member;
  await terminate(server);
  flipValue(server);
  await server.restart();
  const { pid } = server;
  await expectRepair(member, 'wal');
  expect(server.pid).toBe(pid);
  expect(readFileSync(log, 'utf8')).toContain('repaired damaged data');
});
