/** A mixed cluster whose members authenticate each other by certificates. All peer traffic uses TLS. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { type Authority, CertificateFolder } from '../../support/certificates.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdSeries } from '../../support/real-etcd.ts';
import { secureGet } from '../../support/secure-http.ts';
import { type ClusterMember, TestCluster } from '../../support/test-cluster.ts';
import { text } from '../../support/values.ts';

const available = !lacks(ETCD);

const folder = new CertificateFolder();
let authority: Authority;
let cluster: TestCluster;

withBundleForFile();
beforeAll(async () => {
  authority = await folder.authority('peers');
});
afterAll(() => folder.remove());

async function writeThroughAll(what: string, keys = 1): Promise<void> {
  for (const { name, client } of cluster.members) {
    for (let i = 0; i < keys; i++) await client.put({ key: `${what} through ${name} ${i}`, value: 'x' });
  }
  const hashes = await cluster.hashes();
  expect(new Set(hashes).size).toBe(1);
}

/** Adds a voter, once all members have been healthy for long enough to allow it. */
async function join(kind: 'etcd' | 'quorate'): Promise<ClusterMember> {
  const { server } = await cluster.leader();
  const peerUrl = await cluster.newPeerUrl();
  const add = async (): Promise<string> => {
    const { stderr } = await etcdctl(server.endpoint, ['member', 'add', `new-${kind}`, `--peer-urls=${peerUrl}`]);
    return stderr;
  };
  await expect.poll(add, { timeout: 25_000, interval: 500 }).toBe('');
  return cluster.join(kind, peerUrl);
}

describe.skipIf(lacks(ETCD))('mutual TLS between etcd and quorate members', () => {
  beforeAll(async () => {
    const own = await authority.issue('member', { hosts: ['127.0.0.1'] });
    const crl = await authority.revoke(['5000']);
    const flags = [
      ...authority.peerFlags(own),
      `--peer-crl-file=${crl}`,
      '--peer-cert-allowed-cn=member',
      '--snapshot-count=20',
      '--experimental-snapshot-catchup-entries=5',
    ];
    cluster = await TestCluster.start(['etcd', 'quorate'], flags, { peerScheme: 'https' });
  });
  afterAll(async () => cluster?.stop());

  test.each([0, 1])('writes and leases work through both members while member %i leads', async (index) => {
    await cluster.moveLeader(cluster.members[index] as ClusterMember);
    await writeThroughAll(`led by ${index}`);
    const follower = cluster.members[1 - index] as ClusterMember;
    const { ID } = await follower.client.leaseGrant({ TTL: 60 });
    const stream = follower.client.leaseKeepAlive();
    stream.send({ ID });
    expect((await stream.next()).TTL).toBe(60n);
    stream.cancel();
    expect((await follower.client.leaseTimeToLive({ ID })).grantedTTL).toBe(60n);
  });

  test.each([
    ['quorate', 0, 'etcd'],
    ['etcd', 1, 'quorate'],
  ] as const)('a new %s member gets its snapshot from member %i, which runs %s', async (kind, index, leaderKind) => {
    const leader = cluster.members[index] as ClusterMember;
    expect(leader.server.kind).toBe(leaderKind);
    await cluster.moveLeader(leader);
    await writeThroughAll(`before a new ${kind}`, 30);
    const member = await join(kind);
    await writeThroughAll(`after a new ${kind}`);
    const sent = async (): Promise<string[]> =>
      (await (await fetch(`${leader.server.clientUrl}/metrics`)).text())
        .split('\n')
        .filter((line) => line.startsWith('etcd_network_snapshot_send_success{'));
    const toMember = expect.stringContaining(`To="${member.id.toString(16)}"`);
    await expect.poll(sent).toContainEqual(toMember);
    const { kvs } = await member.client.range({ key: 'before', range_end: 'beforf', serializable: true });
    expect(kvs.map(({ key }) => text(key)).filter((key) => key.endsWith(' 29')).length).toBeGreaterThan(1);
  });

  test('members present a renewed peer certificate without a restart, and a restarted member rejoins with it', async () => {
    const before = await authority.issue('visitor', { hosts: [], commonName: 'member' });
    const serial = async (url: string): Promise<string> =>
      (await secureGet(`${url}/version`, { ca: authority.cert, cert: before.cert, key: before.key })).serial;
    const renewed = await authority.issue('member', { hosts: ['127.0.0.1'] });
    for (const { peerUrl } of cluster.members) expect(await serial(peerUrl)).toBe(renewed.serial);
    // A restarted member must use the renewed certificate too, because its peers accept no other.
    const [, member] = cluster.members as [ClusterMember, ClusterMember];
    await member.server.kill();
    await member.server.restart();
    await cluster.leader();
    await writeThroughAll('after the renewal');
  });

  test("every member reports the etcd member's minor version as the cluster version", async () => {
    for (const { server } of cluster.members) {
      const version = async (): Promise<unknown> => (await fetch(`${server.clientUrl}/version`)).json();
      await expect.poll(version).toMatchObject({ etcdcluster: `${etcdSeries()}.0` });
    }
  });
});

test('members with --peer-auto-tls form a cluster', async () => {
  cluster = await TestCluster.start(available ? ['quorate', 'etcd'] : ['quorate', 'quorate'], ['--peer-auto-tls'], {
    peerScheme: 'https',
  });
  try {
    await (await cluster.leader()).client.put({ key: 'a', value: 'b' });
    const [first, second] = await cluster.hashes();
    expect(first).toBe(second);
  } finally {
    await cluster.stop();
  }
});

test('members whose certificates have the same subject as their CA form a cluster', async () => {
  const flags = authority.peerFlags(await authority.issue('alike', { isSelfIssued: true }));
  const kinds = available ? (['quorate', 'etcd', 'quorate'] as const) : (['quorate', 'quorate', 'quorate'] as const);
  cluster = await TestCluster.start([...kinds], flags, { peerScheme: 'https' });
  try {
    await writeThroughAll('named alike');
    expect(cluster.members).toHaveLength(3);
  } finally {
    await cluster.stop();
  }
});

test('members that trust an intermediate CA form a cluster', async () => {
  const issuing = await authority.authority('issuing');
  const flags = issuing.peerFlags(await issuing.issue('issued'));
  const kinds = available ? (['quorate', 'etcd', 'quorate'] as const) : (['quorate', 'quorate', 'quorate'] as const);
  cluster = await TestCluster.start([...kinds], flags, { peerScheme: 'https' });
  try {
    await writeThroughAll('issued');
    expect(cluster.members).toHaveLength(3);
  } finally {
    await cluster.stop();
  }
});

test('an initial member whose peer certificate is valid only for server use still joins and serves writes', async () => {
  const usual = authority.peerFlags(await authority.issue('usual'));
  const serverOnly = [authority.peerFlags(await authority.issue('server-only', { usages: ['server'] }))];
  const flagsOf = (): string[] => serverOnly.pop() ?? usual;
  cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [], { peerScheme: 'https', flagsOf });
  try {
    await writeThroughAll('one cannot dial');
    expect(cluster.members.some(({ server }) => server.logTail(1000).includes('GET /members'))).toBe(true);
  } finally {
    await cluster.stop();
  }
});
