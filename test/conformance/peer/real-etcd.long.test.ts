/**
 * A two-member cluster of etcd and quorate's Raft core and transport. Neither can commit without the other, so
 * everything that etcd serves has crossed the peer protocol in both directions.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { MessageType } from '#core/gen/raftpb.ts';
import { decodePutRequest, encodePutRequest } from '#core/gen/rpc.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { freePort } from '../../support/free-port.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startEtcd, etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { until, WAIT_MS } from '../../support/until.ts';
import { RaftMember } from './raft-member.ts';
import { RecordingProxy } from './recording-proxy.ts';
import { expectMessageStream, expectMsgAppStream } from './stream-bytes.ts';

describe.skipIf(lacks(ETCD))("a two-member cluster of etcd and quorate's Raft", () => {
  let etcd: ServerProcess;
  let ours: RaftMember;
  let proxy: RecordingProxy;
  let etcdId: bigint;

  beforeAll(async () => {
    const [etcdPort, ourPort] = [await freePort(), await freePort()];
    const etcdUrl = `http://127.0.0.1:${etcdPort}`;
    const ourUrl = `http://127.0.0.1:${ourPort}`;
    proxy = await RecordingProxy.start(etcdPort);
    ours = new RaftMember({
      cluster: { theirs: etcdUrl, ours: ourUrl },
      name: 'ours',
      listenUrl: ourUrl,
      dial: { [etcdUrl]: proxy.url },
    });
    etcdId = ours.members().find(({ id }) => id !== ours.id)?.id ?? 0n;
    await ours.start();
    etcd = await startEtcd({
      name: 'theirs',
      flags: [
        `--listen-peer-urls=${etcdUrl}`,
        `--initial-advertise-peer-urls=${etcdUrl}`,
        `--initial-cluster=theirs=${etcdUrl},ours=${ourUrl}`,
      ],
    });
  });

  afterAll(async () => {
    await ours?.stop();
    await etcd?.stop();
    proxy?.close();
  });

  /** The values of all puts to `key` that quorate's member applied. */
  function appliedPuts(key: string): string[] {
    const puts = ours.requests().flatMap(({ put }) => (put === undefined ? [] : [decodePutRequest(put)]));
    return puts
      .filter((put) => Buffer.from(put.key).toString() === key)
      .map(({ value }) => Buffer.from(value).toString());
  }

  function clusterVersions(): string[] {
    const legacy = ours.legacyRequests().filter(({ path }) => path === '/0/version');
    const own = ours.requests().flatMap(({ clusterVersionSet }) => clusterVersionSet?.ver ?? []);
    return [...legacy.map(({ val }) => val), ...own];
  }

  function received(type: number): number {
    return ours.received.filter((message) => message.type === type).length;
  }

  test("etcd becomes leader with quorate's vote", () => {
    expect(received(MessageType.MsgPreVote)).toBeGreaterThan(0);
    expect(received(MessageType.MsgVote)).toBeGreaterThan(0);
    expect(received(MessageType.MsgApp)).toBeGreaterThan(0);
    expect(ours.member.raft.leader).toBe(etcdId);
    expect(ours.member.raft.role).toBe('follower');
  });

  test('quorate applies the entries that the etcd leader commits', async () => {
    for (let i = 0; i < 20; i++) {
      expect(await etcdctl(etcd.endpoint, ['put', 'theirs', `value ${i}`])).toMatchObject({ code: 0, stdout: 'OK\n' });
    }
    await until('20 puts applied', () => appliedPuts('theirs').length === 20);
    expect(appliedPuts('theirs')).toEqual(Array.from({ length: 20 }, (_, i) => `value ${i}`));
    expect(ours.member.raft.status().lastIndex).toBe(ours.member.raft.appliedIndex);
  });

  test("etcd lists both members, and sets the cluster version after querying quorate's version", async () => {
    const { stdout } = await etcdctl(etcd.endpoint, ['member', 'list']);
    expect(stdout).toContain(ours.id.toString(16));
    // Up to 3.5 a member's name and URLs are logged as a v2 request.
    const legacy = ours.legacyRequests().map(({ path }) => path);
    const attributes = `/0/members/${etcdId.toString(16)}/attributes`;
    if (!etcdIsAtLeast('3.6')) expect(legacy).toContain(attributes);
    else expect(ours.requests().map(({ clusterMemberAttrSet }) => clusterMemberAttrSet?.memberID)).toContain(etcdId);
    const { stdout: version } = await etcdctl(etcd.endpoint, ['endpoint', 'status', '--write-out=json']);
    expect(version).toContain(`"version":"${etcdSeries()}.`);
    // The lower of the two members' versions.
    await until('cluster version', () => clusterVersions().at(-1) === '3.5.0');
  });

  test('leadership transfers from etcd to quorate', async () => {
    ours.do((raft) => raft.transferLeader(ours.id));
    await until('quorate leads', () => ours.member.raft.role === 'leader');
    await until('etcd acknowledged', () => {
      const progress = ours.member.raft.status().progress.get(etcdId);
      return progress?.state === 'replicate' && progress.match === ours.member.raft.lastIndex;
    });
    const { stdout } = await etcdctl(etcd.endpoint, ['endpoint', 'status', '--write-out=json']);
    expect(stdout).toContain(`"leader":${ours.id}`);
  });

  test('etcd serves a write that the quorate leader proposed', async () => {
    const put = encodePutRequest({ key: utf8Encode('ours'), value: utf8Encode('from our log') });
    const data = encodeInternalRaftRequest({ header: { ID: 0x1234_5678_9abcn }, put });
    expect(ours.do((raft) => raft.propose([data]))).toBe('accepted');
    await until('applied here', () => appliedPuts('ours').length === 1);
    // A linearizable read: etcd requests a read index from the quorate leader.
    const { stdout } = await etcdctl(etcd.endpoint, ['get', 'ours', '--print-value-only']);
    expect(stdout).toBe('from our log\n');
    expect(received(MessageType.MsgReadIndex)).toBeGreaterThan(0);
  });

  test('the quorate leader commits small and large proposals forwarded by etcd', async () => {
    for (let i = 0; i < 20; i++) {
      expect(await etcdctl(etcd.endpoint, ['put', 'forwarded', `value ${i}`])).toMatchObject({
        code: 0,
        stdout: 'OK\n',
      });
    }
    const large = 'x'.repeat(1_000_000);
    expect(await etcdctl(etcd.endpoint, ['put', 'large'], { stdin: large })).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(received(MessageType.MsgProp)).toBeGreaterThan(20);
    await until('large value applied', () => appliedPuts('large').length === 1);
    expect(appliedPuts('large')[0]).toBe(large);
  });

  test('etcd acknowledges and serves 2,000 puts that the quorate leader proposes in a burst', async () => {
    const puts = Array.from({ length: 2000 }, (_, i) =>
      encodeInternalRaftRequest({
        header: { ID: BigInt(0x5000_0000 + i) },
        put: encodePutRequest({ key: utf8Encode(`bulk/${i}`), value: new Uint8Array(i) }),
      }),
    );
    for (let at = 0; at < puts.length; at += 100) ours.do((raft) => raft.propose(puts.slice(at, at + 100)));
    await until('etcd acknowledged', () => {
      return ours.member.raft.status().progress.get(etcdId)?.match === ours.member.raft.lastIndex;
    });
    const { stdout } = await etcdctl(etcd.endpoint, ['get', 'bulk/', '--prefix', '--count-only', '--write-out=fields']);
    expect(stdout).toContain('"Count" : 2000');
  });

  test('leadership transfers back to etcd', async () => {
    ours.do((raft) => raft.transferLeader(etcdId));
    await until('etcd leads', () => ours.member.raft.leader === etcdId && ours.member.raft.role === 'follower');
    expect(await etcdctl(etcd.endpoint, ['put', 'theirs', 'again'])).toMatchObject({ code: 0, stdout: 'OK\n' });
    await until('applied', () => appliedPuts('theirs').at(-1) === 'again');
  });

  test('replication resumes after etcd crashes and restarts', async () => {
    await etcd.kill();
    await until('the peer is reported inactive', () => ours.transport.activeSince(etcdId) === undefined);
    await etcd.restart();
    expect(await etcdctl(etcd.endpoint, ['put', 'theirs', 'after the crash'])).toMatchObject({ code: 0 });
    await until('applied', () => appliedPuts('theirs').at(-1) === 'after the crash');
    expect(ours.transport.activeSince(etcdId)).toBeDefined();
  });

  test("quorate's encoders reproduce the bytes of etcd's Raft streams", () => {
    const id = ours.id.toString(16);
    const appends = expectMsgAppStream(proxy.body(`/raft/stream/msgapp/${id} `), etcdId, ours.id);
    const messages = expectMessageStream(proxy.body(`/raft/stream/message/${id} `));
    // The puts, plus heartbeats and responses.
    expect(appends).toBeGreaterThan(20);
    expect(messages).toBeGreaterThan(20);
  });

  test("etcd responds to quorate's probes, which yields a round-trip time and a clock offset", async () => {
    await until('a probe succeeded', () => ours.transport.roundTrip(etcdId)?.isHealthy === true);
    const roundTrip = ours.transport.roundTrip(etcdId);
    expect(roundTrip?.smoothedMs).toBeLessThan(WAIT_MS);
    expect(Math.abs(roundTrip?.clockAheadMs ?? Infinity)).toBeLessThan(WAIT_MS);
  });
});
