import { expect, test } from 'vitest';
import { askForSources, sourcesAmong } from '#server/integrity/peer-sources.ts';
import type { PeerCondition, PeerMembers } from '#server/peers/peer-transport.ts';

type Peer = 'healthy' | 'down' | 'etcd' | 'learner' | 'lagging' | 'foreign' | PeerCondition;

/** Member 0 queries its peers. It knows only the first `known` members. */
function querySources(peers: Peer[], { mayRecover = false, known = Infinity } = {}) {
  const kinds = ['down', ...peers] as const;
  const members = kinds.map((kind, at) => ({
    id: BigInt(at),
    name: '',
    peerURLs: [`${at}`],
    clientURLs: [],
    isLearner: kind === 'learner',
  }));
  const respond = ([url]: readonly string[]): Promise<PeerMembers> => {
    const kind = kinds[Number(url)];
    if (kind === 'down') return Promise.reject(new Error('refused'));
    const progress = { logTerm: 2, appliedIndex: kind === 'lagging' ? 9 : 10, conditions: [kind as PeerCondition] };
    return Promise.resolve({ clusterId: kind === 'foreign' ? 8n : 7n, members, ...(kind !== 'etcd' && { progress }) });
  };
  return askForSources(
    { members: respond },
    { memberId: 0n, clusterId: 7n, members: members.slice(0, known), indexMin: 10, mayRecover },
  );
}

test.each<[Peer[], boolean, boolean]>([
  [['healthy'], true, true],
  [['no-log'], true, false],
  [['learner'], true, false],
  [['healthy', 'healthy'], true, true],
  [['etcd', 'etcd'], true, true],
  [['healthy', 'down'], true, false],
  [['healthy', 'foreign'], true, false],
  [['healthy', 'no-log'], true, false],
  [['healthy', 'no-database'], true, true],
  [['no-database', 'no-database'], false, false],
  [['lagging', 'lagging'], false, true],
  [['healthy', 'down', 'learner'], true, false],
  [['healthy', 'healthy', 'down'], true, false],
  [['healthy', 'healthy', 'healthy', 'down'], true, true],
  [['healthy', 'healthy', 'no-log', 'down'], true, false],
])('with peers %j, a damaged member can replace its database: %s, and its log: %s', async (peers, state, log) => {
  expect(await querySources(peers)).toEqual({ state, log });
});

test('a log is not replaced while a voter that is missing from the local member list, but known to a peer, is down', async () => {
  expect(await querySources(['healthy', 'down'], { known: 2 })).toMatchObject({ log: false });
  expect(await querySources(['healthy', 'healthy'], { known: 2 })).toMatchObject({ log: true });
});

test('a log that may become readable again is not replaced during a membership change', async () => {
  expect(await querySources(['reconfiguring'])).toMatchObject({ log: true });
  expect(await querySources(['reconfiguring'], { mayRecover: true })).toMatchObject({ log: false });
});

test.each([
  ['down', false],
  ['up', true],
])('if only a peer that offers no database lists a new voter, which is %s, a log can be replaced: %s', (added, log) => {
  const response = (voters: bigint[], appliedIndex: number, conditions: PeerCondition[] = []) => ({
    members: voters.map((id) => ({ id, name: '', peerURLs: [], clientURLs: [], isLearner: false })),
    progress: { logTerm: 2, appliedIndex, conditions },
  });
  const responses = new Map([
    [1n, response([0n, 1n, 2n, 3n], 11, ['no-database'])],
    [2n, response([0n, 1n, 2n], 10)],
  ]);
  if (added === 'up') responses.set(3n, response([0n, 1n, 2n], 10));
  const query = { memberId: 0n, clusterId: 7n, members: [], indexMin: 10, mayRecover: true };
  expect(sourcesAmong(responses, query)).toEqual({ state: true, log });
});
