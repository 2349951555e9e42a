/** Calls between members, served by quorate's own endpoints. Other tests compare with etcd's responses. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { etcdError, type EtcdErrorName } from '#core/base/etcd-error.ts';
import type { Member } from '#core/membership/member.ts';
import { HttpPeerCalls } from '#adapters/peer/http-peer-calls.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { PeerCallError } from '#server/peers/peer-transport.ts';
import { freePort } from '../../../support/free-port.ts';
import { ManualTimers } from '../../../support/manual-clock.ts';
import { CLUSTER, RecordingHandler, TestNode, stopAll } from './support/node.ts';

const MEMBER: Member = {
  id: 2n ** 63n + 1n,
  name: 'n1',
  peerURLs: ['http://a:1'],
  clientURLs: ['http://a:2'],
  isLearner: false,
};

/** Responds to every call, or fails with `error`. */
class RespondingHandler extends RecordingHandler {
  error: EtcdErrorName | undefined;
  authorization: string | undefined;

  #respond<T>(value: T): Promise<T> {
    return this.error === undefined ? Promise.resolve(value) : Promise.reject(etcdError(this.error));
  }

  override members() {
    return [MEMBER];
  }

  override promoteMember(_id: bigint, authorization: string | undefined) {
    this.authorization = authorization;
    return this.#respond([MEMBER]);
  }

  override hashKv(revision: number) {
    const header = { clusterId: CLUSTER, memberId: 1n, revision: 9, raftTerm: 2, leaderId: 1n };
    return this.#respond({ header, hash: 77, compactRevision: 3, hashRevision: revision });
  }

  override renewLease({ ID }: { ID: bigint }) {
    return this.#respond({ header: undefined, ID, TTL: 30 });
  }

  override leaseTimeToLive({ ID }: { ID: bigint }) {
    return this.#respond({ header: undefined, ID, TTL: 20, grantedTTL: 30, keys: [Uint8Array.of(1)] });
  }

  override isDowngradeEnabled() {
    return this.#respond(true);
  }
}

describe('peer calls', () => {
  const clock = new ManualTimers();
  const calls = new HttpPeerCalls({ clock, clusterId: CLUSTER, dialMs: 300, responseMs: 300 });
  const cleanups: (() => void)[] = [];

  afterEach(async () => {
    for (const cleanup of cleanups.splice(0)) cleanup();
    await stopAll();
  });

  async function member(): Promise<{ urls: string[]; handler: RespondingHandler }> {
    const node = new TestNode({ id: 0xan });
    const handler = new RespondingHandler();
    await node.transport.listen();
    node.transport.start(handler);
    return { urls: [node.url], handler };
  }

  test('return the responses of the peer', async () => {
    const { urls, handler } = await member();
    expect(await calls.members(urls)).toMatchObject({
      clusterId: CLUSTER,
      members: [MEMBER],
      progress: { logTerm: 5, appliedIndex: 70, leadership: { term: 6, leader: 2n ** 64n - 1n, appendedIndex: 72 } },
    });
    expect(await calls.versions(urls)).toEqual({ server: '3.6.12', cluster: '3.6.0', storage: '3.6.0' });
    expect(await calls.hashKv(urls, 8)).toMatchObject({ hash: 77, compactRevision: 3, hashRevision: 8 });
    expect(await calls.promoteMember(urls, MEMBER.id, 'token')).toMatchObject([MEMBER]);
    expect(handler.authorization).toBe('token');
    expect(await calls.renewLease(urls, 2n ** 62n + 1n)).toBe(30);
    expect(await calls.leaseTimeToLive(urls, { ID: 5n, keys: true })).toMatchObject({
      ID: 5n,
      TTL: 20,
      grantedTTL: 30,
    });
    expect(await calls.isDowngradeEnabled(urls)).toBe(true);
  });

  test('return the keys of a lease even above the size limit of other responses', async () => {
    const { urls, handler } = await member();
    const keys = Array.from({ length: 5 }, () => new Uint8Array(1 << 20));
    handler.leaseTimeToLive = ({ ID }) => Promise.resolve({ header: undefined, ID, TTL: 20, grantedTTL: 30, keys });
    expect((await calls.leaseTimeToLive(urls, { ID: 5n, keys: true })).keys.length).toBe(5);
  });

  test.for<[EtcdErrorName, (urls: string[]) => Promise<unknown>]>([
    ['MemberNotFound', (urls) => calls.promoteMember(urls, 1n)],
    ['MemberNotLearner', (urls) => calls.promoteMember(urls, 1n)],
    ['LearnerNotReady', (urls) => calls.promoteMember(urls, 1n)],
    ['FutureRev', (urls) => calls.hashKv(urls, 1)],
    ['Compacted', (urls) => calls.hashKv(urls, 1)],
    ['LeaseNotFound', (urls) => calls.renewLease(urls, 1n)],
    ['Timeout', (urls) => calls.renewLease(urls, 1n)],
    ['LeaseNotFound', (urls) => calls.leaseTimeToLive(urls, { ID: 1n, keys: false })],
    ['Timeout', (urls) => calls.leaseTimeToLive(urls, { ID: 1n, keys: false })],
  ])('propagate the error %s', async ([name, call]) => {
    const { urls, handler } = await member();
    handler.error = name;
    await expect(call(urls)).rejects.toThrow(etcdError(name));
  });

  test('from another cluster are rejected', async () => {
    const { urls } = await member();
    const otherCluster = new HttpPeerCalls({ clock: new NodeClock(), clusterId: 0x99n });
    await expect(otherCluster.hashKv(urls, 1)).rejects.toThrow(etcdError('ClusterIDMismatch'));
    otherCluster.close();
  });

  test("fail with an error that lists every URL tried if the peer's error has no mapping", async () => {
    const { urls, handler } = await member();
    handler.error = 'NoLeader';
    const dead = `http://127.0.0.1:${await freePort()}`;
    const failure = calls.promoteMember(['nonsense', dead, ...urls], 1n);
    await expect(failure).rejects.toThrow(PeerCallError);
    await expect(failure).rejects.toThrow(/nonsense: no peer URL; .*ECONNREFUSED.*; .*500/);
  });

  test('fall back to the next URL', async () => {
    const { urls } = await member();
    const dead = `http://127.0.0.1:${await freePort()}`;
    expect(await calls.versions([dead, ...urls])).toMatchObject({ server: '3.6.12' });
  });

  test.for<[string, number, string]>([
    ['a body that is not JSON', 200, 'hello'],
    ['an unexpected status', 302, '{"etcdserver":"3.6.0"}'],
    ['an oversized body', 200, `"${'x'.repeat(5 << 20)}"`],
    ['a peer that never responds', 0, ''],
  ])('reject %s', async ([, status, body]) => {
    const server = createServer((_, response) => {
      if (status > 0) response.writeHead(status, { 'X-Etcd-Cluster-ID': '1' }).end(body);
      else clock.advance(300);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    cleanups.push(() => {
      server.close();
      server.closeAllConnections();
    });
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await expect(calls.versions([url])).rejects.toThrow(PeerCallError);
  });

  test('are retried if the peer has closed an idle connection', async () => {
    let served = 0;
    const server = createServer((_, response) => {
      served++;
      response.end('{"etcdserver":"3.6.0"}');
    });
    server.keepAliveTimeout = 60_000;
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    cleanups.push(() => void server.close());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await calls.versions([url]);
    // The next request is sent before the client notices that the connection was closed.
    server.closeAllConnections();
    expect(await calls.versions([url])).toMatchObject({ server: '3.6.0' });
    expect(served).toBe(2);
    server.closeAllConnections();
  });
});
