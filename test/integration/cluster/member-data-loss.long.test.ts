/** Members that return without data that they had, and do not know it: a second bootstrap, an emptied joiner, a rolled-back disk. */
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { text } from '../../support/values.ts';

const HAS_ETCD = !lacks(ETCD);
const PEER_KINDS: readonly ServerKind[] = HAS_ETCD ? ['quorate', 'etcd'] : ['quorate'];
const FLAGS = ['--strict-reconfig-check=false'];
const OPTIONS = { readyTimeoutMs: 60_000 };
const SOON = { timeout: 30_000 };

let cluster: TestCluster;
const clusters: TestCluster[] = [];
const directories: string[] = [];

withBundleForFile();

afterEach(async () => {
  await Promise.all(clusters.splice(0).map((each) => each.stop()));
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true });
});

async function start(kinds: readonly ServerKind[], flags: readonly string[] = []): Promise<ClusterMember> {
  cluster = await TestCluster.start(kinds, [...FLAGS, ...flags], OPTIONS);
  clusters.push(cluster);
  return cluster.members[0] as ClusterMember;
}

async function add(through: ClusterMember, isLearner = false): Promise<string> {
  const peerUrl = await cluster.newPeerUrl();
  await through.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl], isLearner });
  return peerUrl;
}

async function grownFromOne(kind: ServerKind, added: number, isLearner = false): Promise<ClusterMember> {
  const first = await start([kind]);
  for (let count = 0; count < added; count++) await cluster.join(kind, await add(first, isLearner));
  await put(first, 'old');
  return first;
}

function put({ client }: ClusterMember, value: string): Promise<void> {
  return until(`a put of ${value}`, () => client.put({ key: 'k', value }, { timeoutMs: 2000 }).then(() => true));
}

async function valueOn({ client }: ClusterMember, serializable = false): Promise<string | undefined> {
  const { kvs } = await client.range({ key: 'k', serializable }, { timeoutMs: 2000 });
  return kvs[0] && text(kvs[0].value);
}

function expectValue(member: ClusterMember, value: string, serializable = false): Promise<void> {
  return expect.poll(() => valueOn(member, serializable).catch(String), SOON).toBe(value);
}

function expectLogged({ server }: ClusterMember, words: string): Promise<void> {
  return expect.poll(() => server.logTail(Infinity), SOON).toContain(words);
}

function wipe({ server }: ClusterMember): void {
  rmSync(join(server.dataDir, 'member'), { recursive: true });
}

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-data-loss-'));
  directories.push(directory);
  return directory;
}

async function killAll(): Promise<void> {
  await Promise.all(cluster.members.map(({ server }) => server.kill()));
}

/** All members go down. The first returns alone as a quorate member with an empty disk, and accepts a write. */
async function bootstrapAgain(first: ClusterMember): Promise<void> {
  await killAll();
  wipe(first);
  await first.server.replaceWith(quorateCommand());
  await put(first, 'new');
}

/** Does not wait: a member without a quorum never becomes ready. */
function startInBackground(members: readonly ClusterMember[]): void {
  for (const { server } of members) server.restart().catch(() => {});
}

function joiningFlags(): string[] {
  const members = cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`);
  return ['--initial-cluster-state=existing', `--initial-cluster=${members.join()}`];
}

describe('the first member loses its disk and bootstraps a second cluster', () => {
  test.each(PEER_KINDS)(
    'it exits when the old %s members reach it, refuses to restart, and rejoins once wiped and started as an existing member',
    async (kind) => {
      const first = await grownFromOne(kind, 2);
      const others = cluster.members.slice(1);
      await bootstrapAgain(first);
      startInBackground(others);
      expect(await first.server.exited()).toBe(2);
      await expectLogged(first, 'start with --initial-cluster-state=existing');
      await expect(first.server.restart()).rejects.toThrow("conflicts with another member's");
      // Its data can still be inspected.
      const saved = join(temporaryDirectory(), 'set-aside.db');
      await quorateOutput('snapshot', 'save', '--data-dir', first.server.dataDir, saved);
      expect(existsSync(saved)).toBe(true);
      await expectValue(others[0] as ClusterMember, 'old');
      wipe(first);
      await first.server.restart(joiningFlags());
      await expectValue(first, 'old');
    },
  );

  test('it stops even if only a learner of the old cluster remains', async () => {
    const first = await grownFromOne('quorate', 1, true);
    await bootstrapAgain(first);
    startInBackground(cluster.members.slice(1));
    expect(await first.server.exited()).toBe(2);
  });

  test('after it exits on the conflict, `quorate keep-history` makes it serve its own data and reject the old members', async () => {
    const first = await grownFromOne('quorate', 2);
    const others = cluster.members.slice(1);
    await bootstrapAgain(first);
    startInBackground(others);
    await first.server.exited();
    expect(await quorateOutput('keep-history', '--data-dir', first.server.dataDir)).toContain('Start it again');
    await first.server.restart();
    await expectLogged(first, 'rejecting a peer with a conflicting history');
    await put(others[0] as ClusterMember, 'old, and changed');
    await expectValue(first, 'new');
  });

  test.each(PEER_KINDS)(
    'after it has added a member and lost its quorum, its restart fails instead of following the old %s leader',
    async (kind) => {
      const first = await grownFromOne(kind, 2);
      const old = cluster.members.slice(1);
      await bootstrapAgain(first);
      const members = cluster.members.splice(1);
      const second = await cluster.join('quorate', await add(first));
      cluster.members.push(...members);
      await Promise.all([first.server.kill(), second.server.kill()]);
      await Promise.all(old.map(({ server }) => server.restart()));
      await expect(first.server.restart()).rejects.toThrow(`it never had member ${second.id.toString(16)}`);
    },
  );
});

describe('members of the old cluster are rejected after an operator runs', () => {
  test('a snapshot restore with the old member IDs', async () => {
    const first = await grownFromOne('quorate', 2);
    const { server, name, peerUrl } = first;
    await killAll();
    const saved = join(temporaryDirectory(), 'saved.db');
    await quorateOutput('snapshot', 'save', '--data-dir', server.dataDir, saved);
    wipe(first);
    const flags = [
      `--name=${name}`,
      `--initial-cluster=${name}=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
    await quorateOutput('snapshot', 'restore', saved, '--data-dir', server.dataDir, ...flags);
    await server.restart();
    await put(first, 'restored');
    startInBackground(cluster.members.slice(1));
    await expectLogged(first, 'rejecting a peer with a conflicting history');
    await expectValue(first, 'restored');
  });

  test('--force-new-cluster on a member that never learned of the members added later', async () => {
    const forced = await start(['quorate', 'quorate', 'quorate']);
    const other = cluster.members[1] as ClusterMember;
    await forced.server.kill();
    await put(other, 'old');
    const later = await cluster.join('quorate', await add(other));
    await killAll();
    await forced.server.restart(['--force-new-cluster']);
    await put(forced, 'forced');
    await forced.server.kill();
    await forced.server.restart();
    startInBackground([later]);
    await expectLogged(forced, 'rejecting a peer with a conflicting history');
    await expectValue(forced, 'forced');
  });

  test('keep-history refuses a path that is not a data directory', async () => {
    const { exitCode, error } = await runQuorate('keep-history', '--data-dir', temporaryDirectory());
    expect([exitCode, error]).toEqual([1, expect.stringContaining('is not a data directory')]);
  });
});

test('a copy of one member that is started elsewhere with --force-new-cluster and grown does not stop the original cluster', async () => {
  const first = await grownFromOne('quorate', 2);
  const production = cluster;
  await killAll();
  const dataDir = temporaryDirectory();
  cpSync((cluster.members[2] as ClusterMember).server.dataDir, dataDir, { recursive: true });
  cluster = await TestCluster.start(['quorate'], [...FLAGS, '--force-new-cluster'], {
    ...OPTIONS,
    prepare: () => Promise.resolve(dataDir),
  });
  clusters.push(cluster);
  const copy = cluster.members[0] as ClusterMember;
  await copy.client.unary('etcdserverpb.Cluster', 'MemberUpdate', { ID: copy.id, peerURLs: [copy.peerUrl] });
  await Promise.all(production.members.map(({ server }) => server.restart()));
  // The copy has dialed none of the original members, whose leader would depose it.
  expect(copy.server.logTail(Infinity)).not.toContain('"peer-id"');
  // The new member replays the log, and dials the members that it finds there.
  await put(await cluster.join('quorate', await add(copy)), 'drill');
  await put(first, 'production');
  for (const member of production.members) await expectValue(member, 'production');
});

test.each(PEER_KINDS)(
  'a member that was down during a member replacement catches up from the new %s member as leader, and is not marked diverged',
  async (kind) => {
    const lagging = await start(['quorate', kind, kind]);
    const [, kept, replaced] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await lagging.server.kill();
    await put(kept, 'old');
    const later = await cluster.join(kind, await add(kept));
    await kept.client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: replaced.id });
    await cluster.drop(replaced);
    await cluster.moveLeader(later);
    await put(later, 'new');
    await lagging.server.restart();
    await expectValue(lagging, 'new');
    expect(existsSync(join(lagging.server.dataDir, 'member', 'diverged'))).toBe(false);
  },
);

test('a wiped added member does not vote for a lagging peer that never saw it run, and waits for the peer with the latest write', async () => {
  const behind = await start(['quorate', 'quorate']);
  const ahead = cluster.members[1] as ClusterMember;
  const peerUrl = await add(behind);
  await put(behind, 'old');
  // The copy is the disk of a member that went down before the new one published its client URLs.
  behind.server.signal('SIGSTOP');
  const copy = temporaryDirectory();
  cpSync(behind.server.dataDir, copy, { recursive: true });
  behind.server.signal('SIGCONT');
  const added = await cluster.join('quorate', peerUrl);
  await behind.server.kill();
  await put(ahead, 'new');
  await killAll();
  wipe(added);
  wipe(behind);
  cpSync(copy, behind.server.dataDir, { recursive: true });
  startInBackground([behind]);
  await expectLogged(behind, 'it reaches 1 of 3 voters, and a quorum is 2');
  startInBackground([added]);
  await expectLogged(added, `"waiting-for":["${ahead.name}=${ahead.peerUrl}"]`);
  await expect(valueOn(behind)).rejects.toThrow();
  await ahead.server.restart();
  for (const member of cluster.members) await expectValue(member, 'new');
});

describe('a follower restarted on an older copy of its disk detects the rollback, catches up and completes its rejoin', () => {
  async function expectRecoveryFromRollback(member: ClusterMember, leader: ClusterMember): Promise<void> {
    const { server } = member;
    const copy = temporaryDirectory();
    server.signal('SIGSTOP');
    cpSync(server.dataDir, copy, { recursive: true });
    server.signal('SIGCONT');
    await put(leader, 'new');
    await expectValue(member, 'new', true);
    // The leader has the acknowledgement once the member has the next write.
    await put(leader, 'newer');
    await expectValue(member, 'newer', true);
    await server.kill();
    wipe(member);
    cpSync(copy, server.dataDir, { recursive: true });
    await server.restart();
    await expectLogged(member, 'the data directory was rolled back');
    await expectValue(member, 'newer', true);
    await expect.poll(() => existsSync(join(server.dataDir, 'member', 'rejoining')), SOON).toBe(false);
  }

  test.each(PEER_KINDS)('in a cluster of three with %s members', async (kind) => {
    const member = await start(['quorate', kind, kind]);
    const [, leader, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await cluster.moveLeader(leader);
    await expectRecoveryFromRollback(member, leader);
    await third.server.kill();
    await put(member, 'with its vote');
  });

  test('in a cluster of two', async () => {
    // The leader must outlast the restart without a quorum: once it steps down, it forgets what the follower had.
    await start(['quorate', 'quorate'], ['--election-timeout=5000']);
    const [follower] = await cluster.followers();
    await expectRecoveryFromRollback(follower as ClusterMember, await cluster.leader());
  });

  test('as a learner', async () => {
    const leader = await grownFromOne('quorate', 1, true);
    await expectRecoveryFromRollback(cluster.members[1] as ClusterMember, leader);
  });
});

test.each(['NOSPACE', 'CORRUPT'])('a wiped member completes its rejoin under a %s alarm', async (alarm) => {
  await put(await start(['quorate', 'quorate', 'quorate']), 'old');
  const [wiped, other] = (await cluster.followers()) as [ClusterMember, ClusterMember];
  const { header } = await other.client.range({ key: 'k' });
  const request = { action: 'ACTIVATE', alarm, memberID: header.member_id };
  await other.client.unary('etcdserverpb.Maintenance', 'Alarm', request);
  await expect(other.client.put({ key: 'k', value: 'new' })).rejects.toThrow(/space exceeded|corrupt/);
  await wiped.server.kill();
  wipe(wiped);
  // An alarm fails the health check for which a restart waits.
  wiped.server.restart(joiningFlags()).catch(() => {});
  await expectLogged(wiped, 'this member votes again');
});
