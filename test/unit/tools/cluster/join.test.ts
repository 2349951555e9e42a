/** Second runs of `join`, against a cluster that the test describes. No member runs. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join as joinPath } from 'node:path';
import { expect, test } from 'vitest';
import { folderHost } from '#tools/cluster/folder-host.ts';
import { joinRecordOf, planJoin, type Joiner } from '#tools/cluster/join-plan.ts';
import { join } from '#tools/cluster/join.ts';
import type { JoinRecord } from '#tools/cluster/record.ts';
import { newCa } from '#tools/cluster/settings.ts';
import { Setup } from '#tools/cluster/setup.ts';
import type { ClusterApi, ClusterView, MemberState, MemberView } from '#tools/cluster/view.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const SILENT = { say: () => {}, note: () => {}, warn: () => {} };

function member(name: string, id: string, isServing?: boolean): MemberView {
  const state =
    isServing === undefined ? undefined : { isServing, connectedTo: ['1', '2'], release: 'quorate', url: '' };
  const urls = { peerUrls: [`https://${name}:2380`], clientUrls: [`https://${name}:2379`] };
  return { id, name, ...urls, isLearner: false, state: state as MemberState | undefined, problem: 'no leader' };
}

function clusterWith(third: MemberView): ClusterView {
  return { clusterId: 'c', hasQuorum: true, members: [member('q1', '1', true), member('q2', '2', true), third] };
}

function joiner(name: string, hasData: boolean): Joiner {
  return { name, peerUrl: `https://${name}:2380`, formerPeerUrl: undefined, hasData };
}

const REPLACING: JoinRecord = { operation: 'join', clusterId: 'c', replaced: { name: 'q3', id: '3' } };

test('a join without --replace does not remove the member that an earlier run named', () => {
  const view = clusterWith(member('q3', '3', true));
  const q4 = joiner('q4', false);
  expect(planJoin(view, joinRecordOf(view, REPLACING, q4, undefined), q4).lost).toBeUndefined();
  // Once that member is removed, the record protects its replacement.
  expect(joinRecordOf(clusterWith(member('q3', '9')), REPLACING, q4, undefined)).toEqual(REPLACING);
});

test('a replacement that loses its data before the join ends can be replaced as advised', () => {
  const view = clusterWith(member('q3', '9'));
  const q3 = joiner('q3', false);
  const plan = (replace: string): unknown => planJoin(view, joinRecordOf(view, REPLACING, q3, replace), q3);
  expect(() => plan('q3')).toThrow('add --replace 9');
  expect(plan('9')).toMatchObject({ lost: { id: '9' } });
});

test('the finished record on a clone, or on a removed machine, does not swallow --replace', () => {
  const view = clusterWith(member('q3', '9'));
  const replacedBy = (name: string): string | undefined =>
    joinRecordOf(view, { ...REPLACING, isDone: true }, joiner(name, true), 'q3').replaced?.id;
  expect([replacedBy('q3'), replacedBy('q4')]).toEqual(['3', '9']);
});

test('an adopted learner keeps its data once it has been started', () => {
  const view = clusterWith({ ...member('q3', '3'), name: '', isLearner: true });
  const ownsData = (more: Partial<JoinRecord>): boolean =>
    planJoin(view, { operation: 'join', clusterId: 'c', ...more }, joiner('q3', true)).ownsData;
  expect(ownsData({ startedId: '3' })).toBe(true);
  expect(ownsData({ hasAdded: true, startedId: '7' })).toBe(false);
});

test('join succeeds only if this member serves in the invited cluster', async () => {
  const dir = tempDir('quorate-join-');
  mkdirSync(joinPath(dir, 'data/member/wal'), { recursive: true });
  writeFileSync(joinPath(dir, 'data/member/wal/0.wal'), '');
  const settings = { ...(await newCa()), options: {}, environment: {} };
  const run = (view: ClusterView): Promise<ClusterView> => {
    const api = { observe: () => Promise.resolve(view) } as unknown as ClusterApi;
    const context = { host: folderHost(dir, [], SILENT), report: SILENT, timeoutMs: 0, connect: () => api };
    const setup = new Setup(context, { name: 'q3', address: 'q3', port: 2379, extraNames: [] }, settings);
    return join(setup, { endpoints: [], clusterId: 'c', replace: undefined });
  };
  await expect(run(clusterWith(member('q3', '3', false)))).rejects.toThrow('does not serve');
  await expect(run(clusterWith(member('q3', '3', true)))).resolves.toMatchObject({ clusterId: 'c' });
});
