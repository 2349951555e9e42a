import { describe, expect, test } from 'vitest';
import { joinRecordOf, planJoin, type Joiner } from '#tools/cluster/join-plan.ts';
import { whyNotRemove, whyNotReplace, whyNotStop } from '#tools/cluster/quorum.ts';
import type { JoinRecord } from '#tools/cluster/record.ts';
import { chooseCandidate, lossOf, recoveryObstacles } from '#tools/cluster/recovery-plan.ts';
import type { ClusterView, MemberState, MemberView } from '#tools/cluster/view.ts';

function down(name: string, more: Partial<MemberView> = {}): MemberView {
  const urls = { peerUrls: [`https://${name}:2380`], clientUrls: [`https://${name}:2379`] };
  return { id: name.slice(1), name, ...urls, isLearner: false, state: undefined, problem: 'refused', ...more };
}

/** `connectedTo` has one character per ID. */
function up(name: string, connectedTo: string, more: Partial<MemberState> = {}): MemberView {
  const status = {
    url: '',
    memberId: name.slice(1),
    clusterId: 'c',
    commitIndex: 9,
    appliedIndex: 9,
    databaseBytes: 0,
  };
  const state: MemberState = {
    ...status,
    isLeader: false,
    isServing: true,
    etcdVersion: '3.7.4',
    release: 'quorate 0.7.0',
    connectedTo: connectedTo.split(''),
    clockOffsetMs: 0,
    ...more,
  };
  return down(name, { state, problem: undefined });
}

const cluster = (...members: MemberView[]): ClusterView => ({ clusterId: 'c', hasQuorum: true, members });
const HEALTHY = cluster(up('q1', '23'), up('q2', '13'), up('q3', '12'));
const DEGRADED = cluster(up('q1', '2'), up('q2', '1'), down('q3'));

describe('stopping and removing', () => {
  test('a member may stop only if the other serving voters are a quorum', () => {
    expect(whyNotStop(HEALTHY, '1')).toBeUndefined();
    expect(whyNotStop(DEGRADED, '3')).toBeUndefined();
    expect(whyNotStop(DEGRADED, '1')).toContain('q3 does not serve');
    expect(whyNotStop({ ...HEALTHY, hasQuorum: false }, '1')).toContain('no quorum');
  });

  test('a learner and a voter that does not serve do not count', () => {
    const learner = { ...up('q4', '12'), isLearner: true };
    expect(whyNotStop(cluster(...DEGRADED.members, learner), '1')).toBeDefined();
    expect(
      whyNotStop(cluster(up('q1', '23'), up('q2', '13'), up('q3', '12', { isServing: false })), '1'),
    ).toBeDefined();
  });

  test('the only link between the others may not stop', () => {
    expect(whyNotStop(cluster(up('q1', '23'), up('q2', '1'), up('q3', '1')), '1')).toContain('not connected');
  });

  test('a removal counts the quorum of the smaller cluster', () => {
    const two = cluster(up('q1', '2'), up('q2', '1'));
    expect(whyNotStop(two, '1')).toBeDefined();
    expect(whyNotRemove(two, '1')).toBeUndefined();
    expect(whyNotRemove(DEGRADED, '1')).toBeDefined();
    expect(whyNotRemove(cluster(up('q1', '')), '1')).toBe('it is the only voter');
  });

  test('a member is replaced only if no serving voter may be connected to it', () => {
    const lost = down('q3');
    expect(whyNotReplace(DEGRADED, lost)).toBeUndefined();
    expect(whyNotReplace(cluster(up('q1', '2'), up('q2', '13'), lost), lost)).toBe('q2 is connected to it');
    const blind = up('q2', '', { connectedTo: undefined });
    expect(whyNotReplace(cluster(up('q1', '2'), blind, lost), lost)).toContain('cannot be read');
  });
});

describe('joining', () => {
  const fresh: JoinRecord = { operation: 'join', clusterId: 'c' };
  const joiner = (name: string, more: Partial<Joiner> = {}): Joiner => ({
    name,
    peerUrl: `https://${name}:2380`,
    formerPeerUrl: undefined,
    hasData: false,
    ...more,
  });

  test('--replace resolves its name once', () => {
    const record = joinRecordOf(DEGRADED, undefined, joiner('q3'), 'q3');
    expect(planJoin(DEGRADED, record, joiner('q3'))).toMatchObject({ lost: { id: '3' }, self: undefined });
    const replaced = cluster(up('q1', '2'), up('q2', '1'), down('q3', { id: '9' }));
    const again = joiner('q3', { hasData: true });
    const continued = joinRecordOf(replaced, { ...record, isDone: true }, again, 'q3');
    expect(planJoin(replaced, continued, again)).toMatchObject({ lost: undefined, self: { id: '9' }, ownsData: true });
    expect(joinRecordOf(replaced, record, joiner('q3'), 'q3').replaced?.id).toBe('3');
    // The replacement has lost its own disk.
    expect(joinRecordOf(replaced, { ...record, isDone: true }, joiner('q3'), 'q3').replaced?.id).toBe('9');
    expect(() => joinRecordOf(replaced, undefined, again, 'q7')).toThrow('exactly one of the members');
  });

  test('a learner at the same URL is adopted, but old data is not taken for its own', () => {
    const view = cluster(...HEALTHY.members, down('q4', { name: '', isLearner: true }));
    const q4 = joiner('q4', { hasData: true });
    expect(planJoin(view, fresh, q4)).toMatchObject({ self: { id: '4' }, ownsData: false });
    expect(planJoin(view, { ...fresh, startedId: '4' }, q4).ownsData).toBe(true);
  });

  test.for<[string, ClusterView, Joiner]>([
    ['has a member q2', HEALTHY, joiner('q4', { name: 'q2' })],
    ['add --replace q2', HEALTHY, joiner('q2')],
    ['run `quorate leave` first', HEALTHY, joiner('q4', { formerPeerUrl: 'https://q2:2380' })],
    ['too few voters serve', DEGRADED, joiner('q4')],
    ['turn on NTP', cluster(up('q1', '', { clockOffsetMs: -120_000 })), joiner('q4')],
  ])('refuses: %s', ([message, view, who]) => {
    expect(() => planJoin(view, fresh, who)).toThrow(message);
  });
});

describe('recovering', () => {
  const directory = { source: '/data', revision: 90, detail: '' };
  const backup = { source: 'backup', revision: 100, detail: '' };
  const unreadable = { source: '/broken', revision: undefined, detail: 'EIO' };
  const candidates = [directory, backup, unreadable];

  test('takes the newest state, and asks if there is no order', () => {
    expect(chooseCandidate({ candidates, newest: 'backup' }, undefined)).toBe(backup);
    expect(chooseCandidate({ candidates, newest: undefined }, undefined)).toBeUndefined();
    expect(chooseCandidate({ candidates, newest: undefined }, '/data')).toBe(directory);
    expect(() => chooseCandidate({ candidates, newest: 'backup' }, '/broken')).toThrow('EIO');
  });

  test('says what each state would lose', () => {
    expect(candidates.map((each) => lossOf(each, { candidates, newest: 'backup' }))).toEqual([
      'writes 91 to 100, and any later',
      'any write after 100',
      'unknown',
    ]);
  });

  test('--gone must name each silent voter, and does not cover one that responds', () => {
    const others = [
      { ...down('q2'), responds: false },
      { ...down('q3'), responds: false },
    ];
    expect(recoveryObstacles(others, ['q2', '3'])).toEqual([]);
    expect(recoveryObstacles(others, ['q2']).join()).toContain('--gone q3');
    expect(recoveryObstacles([{ ...down('q2'), responds: true }], ['q2']).join()).toContain('q2 still responds');
  });
});
