/** Only a peer that can diverge is refused. Silence counts only before a conversion, and only if the peer may run. */
import { expect, test } from 'vitest';
import type { Member } from '#core/membership/member.ts';
import { checkBeforeConversion, divergingPeer, type EtcdMixDeps } from '#server/peers/etcd-mix.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerCallError, type PeerCalls } from '#server/peers/peer-transport.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

type Versions = PeerCalls['versions'];

const PEER: Member = {
  id: 2n,
  name: 'b',
  peerURLs: ['http://b:2380'],
  clientURLs: ['http://b:2379'],
  isLearner: false,
};
const runs =
  (server: string, newest?: string): Versions =>
  () =>
    Promise.resolve({ server, newest, cluster: undefined, storage: undefined });
const fails =
  (code: string | undefined): Versions =>
  () =>
    Promise.reject(new PeerCallError('no member answered', [code]));

/** Resolves to the refusal, or to `served`. */
async function outcomeOf(check: (deps: EtcdMixDeps) => Promise<string | void>, versions: Versions, peers = [PEER]) {
  const clock = new ManualClock();
  const cluster = { members: () => peers } as unknown as EtcdMixDeps['cluster'];
  let outcome: string | undefined;
  check({ calls: { ...NO_PEERS.calls(undefined), versions }, clock, cluster, memberId: 1n }).then(
    (refusal) => (outcome = refusal ?? 'served'),
    (error: Error) => (outcome = error.message),
  );
  for (; ; clock.advance(500)) {
    await new Promise((resolve) => setImmediate(resolve));
    if (outcome !== undefined) return outcome;
  }
}

const convert = (deps: EtcdMixDeps): Promise<void> =>
  checkBeforeConversion(deps, deps.cluster.members(), new AbortController().signal);
const DIVERGES = /^member b at http:\/\/b:2380 runs etcd 3.6.5, .* upgrade it to 3.6.14/;
const SERVED = /^served$/;
const UNKNOWN = /^cannot learn the etcd version of member b /;

test.each<[string, Versions, RegExp, RegExp]>([
  ['an old etcd', runs('3.6.5'), DIVERGES, DIVERGES],
  ['a fixed etcd', runs('3.5.36'), SERVED, SERVED],
  ['a quorate member that stands for an old release', runs('3.5.0', '3.7.4'), SERVED, SERVED],
  ['a stopped member', fails('ECONNREFUSED'), SERVED, SERVED],
  ['a machine that is off', fails('EHOSTUNREACH'), SERVED, SERVED],
  ['a member that rejects this one', fails('ECONNRESET'), UNKNOWN, SERVED],
  ['a member that times out', fails(undefined), UNKNOWN, SERVED],
])('beside %s', async (_, versions, converting, running) => {
  expect(await outcomeOf(convert, versions)).toMatch(converting);
  expect(await outcomeOf(divergingPeer, versions)).toMatch(running);
});

test('a frozen member does not hide an old etcd', async () => {
  const frozen = { ...PEER, id: 3n, peerURLs: ['frozen'] };
  const versions: Versions = (urls) => (urls[0] === 'frozen' ? new Promise(() => {}) : runs('3.6.5')(urls));
  expect(await outcomeOf(divergingPeer, versions, [frozen, PEER])).toMatch(DIVERGES);
  expect(await outcomeOf(convert, versions, [frozen, PEER])).toMatch(DIVERGES);
  expect(await outcomeOf(divergingPeer, versions, [frozen])).toMatch(SERVED);
});

test('a conversion asks again after a failure', async () => {
  const responses = [fails('EHOSTUNREACH'), runs('3.6.5')];
  expect(await outcomeOf(convert, (urls) => responses.shift()!(urls))).toMatch(DIVERGES);
});

test('a restored member does not wait for peers that have never run', async () => {
  expect(await outcomeOf(convert, fails(undefined), [{ ...PEER, clientURLs: [] }])).toMatch(SERVED);
});
