/** A joining member retries while the outcome may still change, and fails at once when it cannot. */
import { expect, test } from 'vitest';
import { prepareJoin } from '#member/bootstrap/join-cluster.ts';
import type { Member } from '#core/membership/member.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerCallError, type PeerCalls } from '#server/peers/peer-transport.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { config } from '../../adapters/config/run.ts';
import type { InitialCluster } from '#member/bootstrap/initial-members.ts';

function member(id: bigint, name: string, isLearner = false): Member {
  return { id, name, peerURLs: [`http://${name}:2380`], clientURLs: [], isLearner };
}

const [A, B, C] = [member(1n, 'a', true), member(2n, 'b'), member(3n, 'c')];
const timeout = (): Promise<never> => Promise.reject(new PeerCallError('no answer after 5000 ms'));
const listing = (...members: Member[]) => Promise.resolve({ clusterId: 77n, members });
/** Only `b` responds, with this list. */
const onlyB =
  (...members: Member[]): PeerCalls['members'] =>
  ([url]) =>
    url === B.peerURLs[0] ? listing(...members) : timeout();

const HEALTHY: PeerCalls = {
  ...NO_PEERS.calls(undefined),
  members: () => listing(A, B, C),
  versions: () => Promise.resolve({ server: '3.7.4', cluster: '3.7.0', storage: undefined }),
};

/** Joins as `a`. The peers respond with `fault` during the first `faultMs`. */
async function join(fault: Partial<PeerCalls>, faultMs: number, names?: InitialCluster['names']) {
  const clock = new ManualClock();
  const current = (): PeerCalls => (clock.nowMs < faultMs ? { ...HEALTHY, ...fault } : HEALTHY);
  const calls: PeerCalls = {
    ...HEALTHY,
    members: (urls) => current().members(urls),
    versions: (urls) => current().versions(urls),
  };
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (_: string, fields?: object) => void warnings.push(fields) };
  let outcome: string | undefined;
  prepareJoin(
    config(['--name=a']),
    { members: [A, B, C], token: 'token', ...(names && { names }) },
    { calls, clock, logger },
  ).then(
    ({ self }) => (outcome = `joined as ${self.id}`),
    (error: Error) => (outcome = error.message),
  );
  for (;;) {
    await new Promise((resolve) => setImmediate(resolve));
    if (outcome !== undefined) return { outcome, warnings, elapsedMs: clock.nowMs };
    clock.advance(250);
  }
}

const TRANSIENT: [string, Partial<PeerCalls>, string][] = [
  ['no version request succeeds', { versions: timeout }, 'no member reported its version: no answer after 5000 ms'],
  ['no peer responds', { members: timeout }, 'no answer after 5000 ms'],
  ['the peers know no member yet', { members: () => listing() }, 'http://b:2380 has not heard of any member yet'],
  ['only a peer that has not applied the addition responds', { members: onlyB(B, C) }, 'member count is unequal'],
  [
    'only a peer that has not applied a promotion responds',
    { members: onlyB(A, B, { ...C, isLearner: true }) },
    'too many learner members',
  ],
];

test.each(TRANSIENT)('the member waits and joins if at first %s', async (_, fault, cause) => {
  const { outcome, warnings } = await join(fault, 5000);
  expect(outcome).toBe('joined as 1');
  expect(warnings).toEqual([{ error: expect.stringContaining(cause) }]);
});

test.each(TRANSIENT)('the member gives up after a minute if %s', async (_, fault, cause) => {
  const { outcome, elapsedMs } = await join(fault, Infinity);
  expect(outcome).toMatch(/^cannot fetch cluster info from peer urls: .*; gave up after 60 s: /);
  expect(outcome).toContain(cause);
  expect(elapsedMs).toBe(60_000);
});

test.each<[string, Partial<PeerCalls>]>([
  ['error validating peerURLs', { members: () => listing(B, C) }],
  ['error validating peerURLs', { members: onlyB(B) }],
  ['error validating peerURLs', { members: onlyB(A, B) }],
  ['too many learner members', { members: () => listing(A, B, { ...C, isLearner: true }) }],
  [
    'incompatible with current running cluster',
    { versions: () => Promise.resolve({ server: '3.9.0', cluster: '3.9.0', storage: undefined }) },
  ],
])('"%s" is reported at once if all members of the cluster agree', async (text, fault) => {
  const { outcome, elapsedMs } = await join(fault, Infinity);
  expect([outcome.slice(0, text.length), elapsedMs]).toEqual([text, 0]);
});

/** The cluster knows `a` and `b` by other URLs than the flags. `c` is spelled alike, and must not be looked up. */
function joinRespelled(addresses: Record<string, string>): ReturnType<typeof join> {
  const known = [{ ...A, peerURLs: ['http://[fd00:0::1]:2380'] }, { ...B, peerURLs: ['http://b.example:2380'] }, C];
  const address = (host: string): Promise<string> => {
    const found = addresses[host];
    return found === undefined ? Promise.reject(new Error(`lookup ${host}: no such host`)) : Promise.resolve(found);
  };
  return join({ members: () => listing(...known) }, Infinity, { address });
}

test('differently spelled peer URLs match if they resolve to the same address', async () => {
  const { outcome } = await joinRespelled({ a: 'fd00::1', b: '10.0.0.2', 'b.example': '10.0.0.2' });
  expect(outcome).toBe('joined as 1');
});

test('the member fails at once if peer URLs resolve differently', async () => {
  const { outcome, elapsedMs } = await joinRespelled({ a: 'fd00::1', b: '10.0.0.2', 'b.example': '10.0.0.3' });
  expect([outcome, elapsedMs]).toEqual([expect.stringContaining('no match found for existing member (2,'), 0]);
});

test('the member refuses to join if the peer URLs of two members resolve to the same address', async () => {
  const { outcome } = await joinRespelled({ a: 'fd00::1', b: 'fd00::1', 'b.example': 'fd00::1' });
  expect(outcome).toContain('no match found');
});

test('a failed DNS lookup of a peer URL is retried for 60 s', async () => {
  const { outcome } = await joinRespelled({ a: 'fd00::1', b: '10.0.0.2' });
  expect(outcome).toContain('lookup b.example: no such host; gave up after 60 s');
});
