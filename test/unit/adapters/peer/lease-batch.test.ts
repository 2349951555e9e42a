import { afterEach, expect, test } from 'vitest';
import { etcdError } from '#core/base/etcd-error.ts';
import { HttpPeerCalls } from '#adapters/peer/http-peer-calls.ts';
import { BATCH_LEASES_MAX, BATCH_PATHS } from '#adapters/peer/lease-batch.ts';
import { LeaseBatcher } from '#adapters/peer/lease-batcher.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Link } from '../../../support/network/link.ts';
import { RecordingHandler, TestNode, stopAll } from './support/node.ts';

const UNKNOWN = -1n;
const EXPIRED = -2n;

/** The TTL of a lease is its ID. */
class Leader extends RecordingHandler {
  isLeader = true;
  renewals = 0;
  readonly confirmingTerms = new Map<bigint, number | undefined>();
  readonly revocation = Promise.withResolvers<void>();

  override async renewLease({ ID }: { ID: bigint }, confirmingTerm?: number) {
    this.renewals++;
    this.confirmingTerms.set(ID, confirmingTerm);
    if (!this.isLeader) throw etcdError('LeaderChanged');
    if (ID === EXPIRED) await this.revocation.promise;
    if (ID < 0n) throw etcdError('LeaseNotFound');
    return { header: undefined, ID, TTL: Number(ID) };
  }

  override leaseTimeToLive({ ID }: { ID: bigint }) {
    return Promise.resolve({ header: undefined, ID, TTL: 0, grantedTTL: Number(ID), keys: [] });
  }
}

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
  await stopAll();
});

async function connect() {
  const node = new TestNode({ id: 0xan });
  const leader = new Leader();
  await node.transport.listen();
  node.transport.start(leader);
  const link = await Link.open(node.port, {});
  const calls = new HttpPeerCalls({ clock: new NodeClock() });
  cleanups.push(
    () => calls.close(),
    () => link.close(),
  );
  const url = `http://${link.endpoint}`;
  return { leader, link, calls, url, renew: (ID: bigint) => calls.renewLease([url], ID) };
}

test('more concurrent renewals than a batch holds need two connections', async () => {
  const { link, renew } = await connect();
  const ttls = Array.from({ length: BATCH_LEASES_MAX + 10 }, (_, at) => at + 1);
  expect(await Promise.all(ttls.map((ttl) => renew(BigInt(ttl))))).toEqual(ttls);
  expect(link.accepted).toBe(2);
});

test('two concurrent TimeToLive requests share one connection, and each gets its remaining and granted TTL', async () => {
  const { link, calls, url } = await connect();
  const responses = await Promise.all([5n, 7n].map((ID) => calls.leaseTimeToLive([url], { ID, keys: false })));
  expect(responses).toMatchObject([
    { ID: 5n, TTL: 0, grantedTTL: 5 },
    { ID: 7n, TTL: 0, grantedTTL: 7 },
  ]);
  expect(link.accepted).toBe(1);
});

test('an expired or unknown lease neither delays nor fails the rest of its batch', async () => {
  const { leader, renew } = await connect();
  const [expired, unknown] = [EXPIRED, UNKNOWN].map((ID) => renew(ID).catch(String));
  expect(await renew(9n)).toBe(9);
  expect(await unknown).toContain('requested lease not found');
  leader.revocation.resolve();
  expect(await expired).toContain('requested lease not found');
});

test('a former leader fails the entire batch, and its renewals are not retried individually', async () => {
  const { leader, renew } = await connect();
  leader.isLeader = false;
  const results = await Promise.allSettled([1n, 2n, 3n].map(renew));
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
  expect(leader.renewals).toBe(3);
});

test('each renewal arrives with its own confirming term, alone or in a batch', async () => {
  const { leader, calls, url } = await connect();
  const terms = new Map([
    [1n, 7],
    [2n, 7],
    [3n, undefined],
    [4n, undefined],
    [5n, 8],
  ]);
  await Promise.all([...terms].map(([ID, term]) => calls.renewLease([url], ID, term)));
  expect(leader.confirmingTerms).toEqual(terms);
});

test('a truncated batch gets status 400', async () => {
  const { url } = await connect();
  expect((await fetch(url + BATCH_PATHS.renew, { method: 'POST', body: new Uint8Array(9) })).status).toBe(400);
});

test('batching is tried again after a minute on a member that did not support it', async () => {
  const clock = new ManualClock();
  let offers = 0;
  const batcher = new LeaseBatcher({
    clock,
    sendBatch: () => {
      offers++;
      return Promise.resolve(undefined);
    },
    sendOne: (ID) => Promise.resolve({ TTL: Number(ID), grantedTTL: 1 }),
  });
  const sendTwo = async () => {
    const results = Promise.all([batcher.send(1n), batcher.send(2n)]);
    clock.advance(0);
    expect((await results).map(({ TTL }) => TTL)).toEqual([1, 2]);
    return offers;
  };
  expect([await sendTwo(), await sendTwo()]).toEqual([1, 1]);
  clock.advance(60_000);
  expect(await sendTwo()).toBe(2);
});
