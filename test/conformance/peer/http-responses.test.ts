/** The peer port returns the same responses as etcd's, for valid and invalid requests. */
import http, { type IncomingHttpHeaders } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdError } from '#core/base/etcd-error.ts';
import { encodeLeaseInternalRequest } from '#core/gen/leasepb.ts';
import { encodeMessage, MessageType } from '#core/gen/raftpb.ts';
import { encodeLeaseKeepAliveRequest } from '#core/gen/rpc.ts';
import type { Member } from '#core/membership/member.ts';
import { HttpPeerCalls } from '#adapters/peer/http-peer-calls.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import type { PeerVersions } from '#server/peers/peer-transport.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { RecordingHandler, TestNode } from '../../unit/adapters/peer/support/node.ts';

interface PeerRequest {
  readonly method?: string;
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Uint8Array;
}

interface PeerResponse {
  readonly status: number;
  readonly body: string;
  readonly headers: IncomingHttpHeaders;
}

function send(base: string, { method = 'GET', path, headers = {}, body = '' }: PeerRequest): Promise<PeerResponse> {
  return new Promise((resolve, reject) => {
    const request = http.request(base + path, { method, agent: false, headers }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('end', () => {
        resolve({
          status: response.statusCode ?? 0,
          body: Buffer.concat(chunks).toString('utf8'),
          headers: response.headers,
        });
      });
    });
    request.on('error', reject);
    request.setHeader('Content-Length', Buffer.byteLength(body));
    request.end(body);
  });
}

/** The status, the body and the significant headers. */
function significantParts({ status, body, headers }: PeerResponse): Record<string, unknown> {
  const names = ['content-type', 'x-content-type-options', 'allow', 'x-etcd-cluster-id', 'x-server-version'];
  const kept = Object.fromEntries(names.map((name) => [name, headers[name]]));
  return {
    status,
    body: body.replace(/"Now":"[^"]+"/, '"Now":"…"').replace(/"revision":\d+/, '"revision":…'),
    ...kept,
  };
}

/** A peer handler with the same cluster state as the etcd member. */
class MirroredHandler extends RecordingHandler {
  memberList: readonly Member[] = [];
  known: PeerVersions = { server: '', cluster: undefined, storage: undefined };

  override members(): readonly Member[] {
    return this.memberList;
  }

  override promoteMember(id: bigint): Promise<readonly Member[]> {
    const isMember = this.memberList.some((member) => member.id === id);
    return Promise.reject(etcdError(isMember ? 'MemberNotLearner' : 'MemberNotFound'));
  }

  override renewLease(): Promise<never> {
    return Promise.reject(etcdError('LeaseNotFound'));
  }

  override leaseTimeToLive(): Promise<never> {
    return Promise.reject(etcdError('LeaseNotFound'));
  }
}

describe.skipIf(lacks(ETCD))('the peer port returns the same HTTP response as etcd', () => {
  let etcd: ServerProcess;
  let theirs: string;
  let ours: TestNode;
  let id: bigint;
  let good: Record<string, string>;
  const calls = new HttpPeerCalls({ clock: new NodeClock() });

  beforeAll(async () => {
    etcd = await startEtcd();
    theirs = `http://127.0.0.1:${etcd.peerPort}`;
    const { clusterId, members } = await calls.members([theirs]);
    const { server } = await calls.versions([theirs]);
    id = members[0]?.id ?? 0n;
    good = {
      'X-Server-From': '1',
      'X-Server-Version': '3.5.0',
      'X-Min-Cluster-Version': '3.0.0',
      'X-Etcd-Cluster-ID': clusterId.toString(16),
      'X-Raft-To': id.toString(16),
    };
    const twin = new MirroredHandler();
    twin.memberList = members;
    ours = new TestNode({ id, clusterId, serverVersion: server });
    await ours.transport.listen();
    ours.transport.start(twin);
  });

  afterAll(async () => {
    calls.close();
    await ours?.stop();
    await etcd?.stop();
  });

  const without = (name: string): Record<string, string> =>
    Object.fromEntries(Object.entries(good).filter(([key]) => key !== name));
  const message = encodeMessage({ type: MessageType.MsgHeartbeat, from: 1n, to: 5n, term: 1 });
  const sized = (size: number, body: Uint8Array): Uint8Array => {
    const head = Buffer.alloc(8);
    head.writeBigUInt64BE(BigInt(size));
    return Buffer.concat([head, body]);
  };

  /** Built lazily, because the IDs are only known at run time. */
  const requests: Record<string, () => PeerRequest> = {
    members: () => ({ path: '/members' }),
    'POST /members': () => ({ path: '/members', method: 'POST' }),
    'GET /members/ with a trailing slash': () => ({ path: '/members/' }),
    'promoting an unknown member': () => ({ path: '/members/promote/12', method: 'POST' }),
    'promoting a voter': () => ({ path: `/members/promote/${id}`, method: 'POST' }),
    'promoting a non-numeric member ID': () => ({ path: '/members/promote/xyz', method: 'POST' }),
    'GET /members/promote': () => ({ path: '/members/promote/12' }),
    '/members/hashkv without a body': () => ({ path: '/members/hashkv' }),
    "/members/hashkv with another cluster's ID": () => ({
      path: '/members/hashkv',
      headers: { 'X-Etcd-Cluster-ID': '7' },
      body: '{"revision":0}',
    }),
    'POST /members/hashkv': () => ({ path: '/members/hashkv', method: 'POST' }),
    'POST /version': () => ({ path: '/version', method: 'POST' }),
    'GET /downgrade/enabled': () => ({ path: '/downgrade/enabled' }),
    'POST /downgrade/enabled': () => ({ path: '/downgrade/enabled', method: 'POST' }),
    probe: () => ({ path: '/raft/probing' }),
    'POST /raft/probing': () => ({ path: '/raft/probing', method: 'POST' }),
    'GET /raft': () => ({ path: '/raft' }),
    'POST /raft without peer headers': () => ({ path: '/raft', method: 'POST' }),
    "POST /raft with another cluster's ID": () => ({
      path: '/raft',
      method: 'POST',
      headers: { ...good, 'X-Etcd-Cluster-ID': 'abc' },
      body: message,
    }),
    'POST /raft that requires a newer version': () => ({
      path: '/raft',
      method: 'POST',
      headers: { ...good, 'X-Min-Cluster-Version': '4.0.0' },
      body: message,
    }),
    'POST /raft with an invalid body': () => ({ path: '/raft', method: 'POST', headers: good, body: 'garbage' }),
    'GET /raft/ with a trailing slash': () => ({ path: '/raft/' }),
    'an unknown path under /raft': () => ({ path: '/raft/foo' }),
    'a Raft stream request without peer headers': () => ({ path: '/raft/stream/message/1' }),
    'a Raft stream request with POST': () => ({ path: '/raft/stream/message/1', method: 'POST', headers: good }),
    'a Raft stream request without a member ID': () => ({ path: '/raft/stream/', headers: good }),
    'a Raft stream request of an unknown stream type': () => ({ path: '/raft/stream/foo/1', headers: good }),
    'a Raft stream request with an invalid member ID': () => ({ path: '/raft/stream/msgapp/zz', headers: good }),
    'a Raft stream request from an unknown member': () => ({ path: '/raft/stream/msgapp/1', headers: good }),
    'a Raft stream request from an unknown member with a wrong recipient': () => ({
      path: '/raft/stream/message/1',
      headers: { ...good, 'X-Raft-To': '2' },
    }),
    'a Raft stream request from an old version': () => ({
      path: '/raft/stream/message/1',
      headers: { ...good, 'X-Server-Version': '2.3.8' },
    }),
    'a Raft stream request without a cluster ID': () => ({
      path: '/raft/stream/message/1',
      headers: without('X-Etcd-Cluster-ID'),
    }),
    'a Raft stream request without a minimum cluster version': () => ({
      path: '/raft/stream/message/1',
      headers: without('X-Min-Cluster-Version'),
    }),
    'GET /raft/snapshot': () => ({ path: '/raft/snapshot' }),
    'POST /raft/snapshot without peer headers': () => ({ path: '/raft/snapshot', method: 'POST' }),
    'POST /raft/snapshot with a truncated body': () => ({
      path: '/raft/snapshot',
      method: 'POST',
      headers: good,
      body: 'abc',
    }),
    'POST /raft/snapshot with a message that is not a snapshot': () => ({
      path: '/raft/snapshot',
      method: 'POST',
      headers: good,
      body: sized(message.length, message),
    }),
    'GET /leases': () => ({ path: '/leases' }),
    'renewing an unknown lease': () => ({
      path: '/leases',
      method: 'POST',
      body: encodeLeaseKeepAliveRequest({ ID: 77n }),
    }),
    'POST /leases with an invalid body': () => ({ path: '/leases', method: 'POST', body: 'zz' }),
    'GET /leases/internal': () => ({ path: '/leases/internal' }),
    'a TTL request for an unknown lease': () => ({
      path: '/leases/internal',
      method: 'POST',
      body: encodeLeaseInternalRequest({ leaseTimeToLiveRequest: { ID: 77n, keys: true } }),
    }),
    root: () => ({ path: '/' }),
    health: () => ({ path: '/health' }),
  };

  test.for(Object.entries(requests))('for %s', async ([, request]) => {
    const [expected, actual] = await Promise.all([send(theirs, request()), send(ours.url, request())]);
    expect(significantParts(actual)).toEqual(significantParts(expected));
    expect(expected.status).toBeGreaterThan(0);
  });

  test("and quorate's peer client decodes etcd's member, version, hash and lease responses", async () => {
    await etcdctl(etcd.endpoint, ['put', 'a', '1']);
    const { members } = await calls.members([theirs]);
    expect(members).toMatchObject([{ id, name: 'n1', isLearner: false }]);
    expect(await calls.versions([theirs])).toMatchObject({
      server: expect.stringMatching(/^3\.\d+\.\d+$/) as string,
      cluster: expect.stringMatching(/^3\.\d+\.0$/) as string,
    });
    const hash = await calls.hashKv([theirs], 0);
    expect(hash.header?.revision).toBeGreaterThan(1);
    expect(hash.hash).toBeGreaterThan(0);
    const { stdout } = await etcdctl(etcd.endpoint, ['endpoint', 'hashkv', '--write-out=json']);
    expect(stdout).toContain(`"hash":${hash.hash}`);
    expect(await calls.isDowngradeEnabled([theirs])).toBe(false);
    await expect(calls.promoteMember([theirs], 12n)).rejects.toThrow('etcdserver: member not found');
    await expect(calls.promoteMember([theirs], id)).rejects.toThrow(etcdError('MemberNotLearner').message);
    await expect(calls.renewLease([theirs], 12n)).rejects.toThrow('etcdserver: requested lease not found');
    const { stdout: granted } = await etcdctl(etcd.endpoint, ['lease', 'grant', '60']);
    const lease = BigInt(`0x${/lease ([0-9a-f]+) /.exec(granted)?.[1] ?? ''}`);
    expect(await calls.renewLease([theirs], lease)).toBe(60);
    // etcd has no batch endpoint, so these renewals are retried individually.
    expect(await Promise.all([1, 2, 3].map(() => calls.renewLease([theirs], lease)))).toEqual([60, 60, 60]);
    expect(await calls.leaseTimeToLive([theirs], { ID: lease, keys: true })).toMatchObject({
      ID: lease,
      grantedTTL: 60,
      keys: [],
    });
  });
});
