/** The effects of an applied membership change on Raft, the database and the peer transport. */
import { describe, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { Membership } from '#server/raft/membership.ts';
import { ConfChangeType, type ConfChange } from '#core/gen/raftpb.ts';
import { Cluster, type ClusterTables } from '#core/membership/cluster.ts';
import { encodeMember, encodePromotion, type Member } from '#core/membership/member.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { applyConfChange } from '#core/raft/conf-change.ts';
import { confStateOf, configurationFrom, type Configuration } from '#core/raft/configuration.ts';
import type { PeerTransport } from '#server/peers/peer-transport.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const SELF = 1n;

function memberOf(id: bigint, more: Partial<Member> = {}): Member {
  return { id, name: `m${id}`, peerURLs: [`http://${id}:2380`], clientURLs: [], isLearner: false, ...more };
}

function addition(member: Member): ConfChange {
  const type = member.isLearner ? ConfChangeType.ConfChangeAddLearnerNode : ConfChangeType.ConfChangeAddNode;
  return { id: 5n, type, nodeId: member.id, context: encodeMember(member) };
}

function removal(nodeId: bigint): ConfChange {
  return { id: 5n, type: ConfChangeType.ConfChangeRemoveNode, nodeId, context: EMPTY };
}

function update(id: bigint, ...peerURLs: string[]): ConfChange {
  const context = encodeMember(memberOf(id, { name: '', peerURLs }));
  return { id: 5n, type: ConfChangeType.ConfChangeUpdateNode, nodeId: id, context };
}

function promotion(id: bigint): ConfChange {
  return { id: 5n, type: ConfChangeType.ConfChangeAddNode, nodeId: id, context: encodePromotion(id) };
}

/** Member 1 of a cluster of these ids, which its database knows already. */
function setUp(ids: bigint[], contacts: Member[] = [], forcedOut: bigint[] = []) {
  const clock = new ManualClock();
  const cluster = new Cluster(emptyTables());
  for (const id of ids) cluster.add(memberOf(id));
  const state = {
    peers: new Map<bigint, readonly string[]>(),
    /** The peer URLs that this member advertises. */
    own: undefined as readonly string[] | undefined,
    /** What Raft was given, by node id. */
    inRaft: [] as bigint[],
    isLeader: false,
    left: 0,
  };
  let configuration: Configuration = configurationFrom({
    voters: ids,
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  });
  const transport: Pick<PeerTransport, 'addPeer' | 'updateSelf' | 'updatePeer' | 'removePeer'> = {
    updateSelf: (urls) => void (state.own = urls),
    addPeer: (id, urls) => void state.peers.set(id, urls),
    updatePeer: (id, urls) => void state.peers.set(id, urls),
    removePeer: (id) => void state.peers.delete(id),
  };
  const membership = new Membership({
    memberId: SELF,
    cluster,
    learnersMax: 1,
    transport: transport as PeerTransport,
    clock,
    logger: silentLogger,
    applyToRaft: (change) => {
      state.inRaft.push(change.nodeId);
      configuration = applyConfChange(configuration, change);
      return confStateOf(configuration);
    },
    isLeader: () => state.isLeader,
    leaveMs: 3000,
    onRemoved: () => state.left++,
    initial: confStateOf(configuration),
    contacts,
    forcedOut: new Set(forcedOut),
  });
  return { clock, cluster, state, membership };
}

function emptyTables(): ClusterTables {
  return { put: () => {}, delete: () => {}, rows: () => [] };
}

describe('at startup', () => {
  test('the transport gets every other member as a peer, plus the contacts of a joining member', () => {
    const { state, membership } = setUp([1n, 2n], [memberOf(1n), memberOf(9n)]);
    expect(new Set(state.peers.keys())).toEqual(new Set([2n, 9n]));
    expect(membership.confState.voters).toEqual([1n, 2n]);
  });

  test('a member that the log removes by force is no peer while the earlier log is replayed', () => {
    const { state, membership } = setUp([1n, 2n], [memberOf(2n)], [2n, 3n]);
    membership.apply(addition(memberOf(3n)));
    expect([state.peers.size, membership.isRemoved(3n)]).toEqual([0, true]);
  });

  test('peer URLs in the database take precedence over those learned when joining', () => {
    const { state } = setUp([1n, 2n], [memberOf(2n, { peerURLs: ['http://old:1'] })]);
    expect(state.peers.get(2n)).toEqual(['http://2:2380']);
  });
});

describe('this member', () => {
  test('advertises the peer URLs in the cluster membership, and the new ones after a member update', () => {
    const { state, membership } = setUp([1n, 2n]);
    expect(state.own).toEqual(['http://1:2380']);
    const moved = memberOf(1n, { peerURLs: ['http://moved:1'] });
    const type = ConfChangeType.ConfChangeUpdateNode;
    expect(membership.apply({ id: 1n, type, nodeId: 1n, context: encodeMember(moved) })).toBeUndefined();
    expect(state.own).toEqual(['http://moved:1']);
    expect(state.peers.has(1n)).toBe(false);
  });
});

describe('a membership change', () => {
  test('adds a voter, a learner, and promotes it', () => {
    const { cluster, state, membership } = setUp([1n, 2n]);
    expect(membership.apply(addition(memberOf(3n)))).toBeUndefined();
    expect(membership.apply(addition(memberOf(4n, { isLearner: true })))).toBeUndefined();
    expect(membership.confState).toMatchObject({ voters: [1n, 2n, 3n], learners: [4n] });
    expect(membership.apply(promotion(4n))).toBeUndefined();
    expect(membership.confState).toMatchObject({ voters: [1n, 2n, 3n, 4n], learners: [] });
    expect(cluster.member(4n)).toMatchObject({ isLearner: false, name: 'm4', peerURLs: ['http://4:2380'] });
    expect([...state.peers.keys()]).toEqual([2n, 3n, 4n]);
  });

  test('updates the peer URLs of a remote or the local member, and never adds the local member as a transport peer', () => {
    const { cluster, state, membership } = setUp([1n, 2n]);
    expect(membership.apply(update(2n, 'http://new:1', 'http://new:2'))).toBeUndefined();
    expect(membership.apply(update(1n, 'http://self:1'))).toBeUndefined();
    expect(state.peers).toEqual(new Map([[2n, ['http://new:1', 'http://new:2']]]));
    expect(cluster.member(1n)).toMatchObject({ name: 'm1', peerURLs: ['http://self:1'] });
    expect(membership.confState.voters).toEqual([1n, 2n]);
  });

  test('that was forced removes the transport peer at once', () => {
    const { state, membership } = setUp([1n, 2n, 3n]);
    membership.apply({ ...removal(3n), id: 0n });
    expect([...state.peers.keys()]).toEqual([2n]);
  });

  test('removes a member, but keeps its transport peer for one more second', () => {
    const { clock, cluster, state, membership } = setUp([1n, 2n, 3n]);
    expect(membership.apply(removal(3n))).toBeUndefined();
    expect([membership.confState.voters, cluster.isRemoved(3n), cluster.member(3n)]).toEqual([
      [1n, 2n],
      true,
      undefined,
    ]);
    expect(state.peers.has(3n)).toBe(true);
    clock.advance(1000);
    expect(state.peers.has(3n)).toBe(false);
    expect(state.left).toBe(0);
  });

  test.each([
    ['adding an existing member', addition(memberOf(2n)), 'member ID already exist'],
    [
      'adding a URL that is in use',
      addition(memberOf(7n, { peerURLs: ['http://2:2380'] })),
      'Peer URLs already exists',
    ],
    ['updating to a URL that is in use', update(1n, 'http://2:2380'), 'Peer URLs already exists'],
    ['updating an unknown member', update(7n, 'http://7:1'), 'member not found'],
    ['removing an unknown member', removal(7n), 'member not found'],
    ['promoting a voter', promotion(2n), 'can only promote a learner member'],
    ['promoting an unknown member', promotion(7n), 'member not found'],
  ])('is rejected at apply time and changes nothing: %s', (_, change, text) => {
    const { cluster, state, membership } = setUp([1n, 2n]);
    const before = [cluster.members(), membership.confState, [...state.peers]];
    expect(membership.apply(change)?.message).toBe(`etcdserver: ${text}`);
    expect([cluster.members(), membership.confState, [...state.peers]]).toEqual(before);
    // Raft applies it as an empty conf change.
    expect(state.inRaft).toEqual([0n]);
  });

  test('is rejected if it adds a second learner, or reuses the ID of a removed member', () => {
    const { membership } = setUp([1n, 2n]);
    expect(membership.apply(addition(memberOf(3n, { isLearner: true })))).toBeUndefined();
    expect(membership.apply(addition(memberOf(4n, { isLearner: true })))?.message).toContain(
      'too many learner members',
    );
    expect(membership.apply(removal(3n))).toBeUndefined();
    expect(membership.apply(addition(memberOf(3n)))?.message).toBe('etcdserver: member not found');
    expect(membership.apply(addition(memberOf(4n, { isLearner: true })))).toBeUndefined();
  });
});

describe('a member that applies its own removal', () => {
  test('shuts down once, after one second', () => {
    const { clock, state, membership } = setUp([1n, 2n]);
    membership.apply(removal(SELF));
    membership.leave();
    expect(state.left).toBe(0);
    clock.advance(1000);
    expect(state.left).toBe(1);
    clock.advance(10_000);
    expect(state.left).toBe(1);
  });

  test('waits for the leadership transfer if it is the leader, for at most 3 s', () => {
    const transferring = setUp([1n, 2n]);
    transferring.state.isLeader = true;
    transferring.membership.apply(removal(SELF));
    transferring.membership.leave();
    transferring.clock.advance(1500);
    transferring.state.isLeader = false;
    expect(transferring.state.left).toBe(0);
    transferring.clock.advance(500);
    expect(transferring.state.left).toBe(1);

    const stuck = setUp([1n, 2n]);
    stuck.state.isLeader = true;
    stuck.membership.apply(removal(SELF));
    stuck.membership.leave();
    stuck.clock.advance(3000);
    expect(stuck.state.left).toBe(1);
  });

  test('keeps voting until a peer confirms its removal, for at most 3 s', () => {
    const leftAfter = (meanwhile: (one: ReturnType<typeof setUp>) => void): boolean[] => {
      const one = setUp([1n, 2n]);
      one.membership.apply(removal(SELF));
      return [1500, 100, 1400].map((ms, at) => {
        one.clock.advance(ms);
        if (at === 0) meanwhile(one);
        return one.state.left > 0;
      });
    };
    expect(leftAfter(({ membership }) => membership.leave())).toEqual([false, true, true]);
    expect(leftAfter(() => {})).toEqual([false, false, true]);
  });

  test('is not shut down again if it has already stopped', () => {
    const { clock, state, membership } = setUp([1n, 2n]);
    membership.apply(removal(SELF));
    membership.stop();
    clock.advance(10_000);
    membership.leave();
    clock.advance(10_000);
    expect(state.left).toBe(0);
  });
});
