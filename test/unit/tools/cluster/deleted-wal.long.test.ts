/** No command stops a member whose open files are the last copy of the data. */
import { rmSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { runCanStop, runLeave } from '#tools/cli/cluster/membership.ts';
import { configure } from '#tools/cluster/configure.ts';
import { join } from '#tools/cluster/join.ts';
import { planRecovery, recover, type RecoveryRequest, type Survivors } from '#tools/cluster/recover.ts';
import type { MemberState, MemberView } from '#tools/cluster/view.ts';
import { DescribedCluster, voter } from './described-cluster.ts';

vi.mock('#tools/cluster/preflight.ts');

const SAVE = 'quorate snapshot save FILE';
const FILE = '/saved.db';
const deleted = (number: number): MemberView =>
  voter(number, { isServing: false, isWalDeleted: true, revision: 40 + number, clusterId: 'abcd' });

/** This machine is q2. */
function clusterOf(members: MemberView[], hasQuorum = false): DescribedCluster {
  const cluster = new DescribedCluster(members).install();
  cluster.view.hasQuorum = hasQuorum;
  cluster.api.status = (url) => Promise.resolve(members.find(({ state }) => state?.url === url)?.state as MemberState);
  if (members.some(({ name, state }) => name === 'q2' && state?.isWalDeleted === true))
    rmSync(`${cluster.folder.dir}/data`, { recursive: true });
  return cluster;
}

function requestOf({ view }: DescribedCluster, savedRevision?: number): RecoveryRequest {
  const survivors = {
    survey: () => Promise.resolve({ candidates: [{ source: FILE, revision: 42, detail: '' }], newest: FILE }),
    rehearse: () => Promise.resolve({ revision: 42, voters: view.members }),
    growth: () => Promise.resolve([]),
  } as Partial<Survivors> as Survivors;
  const request = { survivors, from: undefined, choice: '', gone: [], endpoints: ['https://q2:2379'], onSurvey() {} };
  if (savedRevision === undefined) return request;
  return { ...request, from: FILE, rewind: survivors, savedRevision: () => Promise.resolve(savedRevision) };
}

test.for([undefined, 41])('recover refuses while the given snapshots have revision %s', async (saved) => {
  const cluster = clusterOf([deleted(1), deleted(2), deleted(3)]);
  for (const run of [planRecovery, recover])
    await expect(run(cluster.setup('q2'), requestOf(cluster, saved))).rejects.toThrow(SAVE);
  expect(cluster.calls).toEqual([]);
});

test('a rehearsal with the snapshot leaves the member running, and asks for the snapshots of the others', async () => {
  const cluster = clusterOf([deleted(2), deleted(3)]);
  const { chosen, obstacles } = await planRecovery(cluster.setup('q2'), requestOf(cluster, 42));
  expect([chosen?.source, cluster.calls]).toEqual([FILE, []]);
  expect(obstacles).toEqual([expect.stringMatching(/^q3 runs on a deleted WAL at revision 43.*snapshot save/)]);
});

test('voters without a WAL are no quorum that keeps an intact member from its rehearsal', async () => {
  const cluster = clusterOf([deleted(1), voter(2, { isServing: false }), deleted(3)]);
  const { obstacles } = await planRecovery(cluster.setup('q2'), requestOf(cluster));
  expect(obstacles).toEqual([expect.stringContaining(SAVE), expect.stringContaining(SAVE)]);
  expect(cluster.calls).toEqual(['pause', 'resume']);
});

test('configure does not restart it even with --allow-downtime, and can-stop says why', async () => {
  const { context, calls } = clusterOf([deleted(2)]);
  const given = { options: { 'max-txn-ops': 200 }, environment: {} };
  await expect(configure(context, { given, allowsDowntime: true })).rejects.toThrow(SAVE);
  expect(await runCanStop(context, {})).toMatchObject({ exitCode: 1, lines: [expect.stringContaining(SAVE)] });
  expect(calls).toEqual([]);
});

test('beside a quorum of its own cluster, it leaves or is replaced without a snapshot', async () => {
  const beside = (): DescribedCluster => clusterOf([voter(1), deleted(2), voter(3)], true);
  const [leaving, replaced] = [beside(), beside()];
  await runLeave(leaving.context, {});
  expect(leaving.calls).toEqual(['remove 2', 'stop']);
  replaced.api.remove = (_url, id) => {
    replaced.view.members = replaced.view.members.filter((member) => member.id !== id);
    return Promise.resolve();
  };
  const target = { endpoints: [], clusterId: 'abcd', replace: 'q2' };
  await expect(join(replaced.setup('q2'), target)).rejects.toThrow('would add a learner');
});

test("another cluster's quorum does not hold its data", async () => {
  const cluster = clusterOf([voter(1), deleted(2)], true);
  Object.assign(cluster.view, { clusterId: 'ffff', members: [voter(1)] });
  const target = { endpoints: [], clusterId: 'ffff', replace: undefined };
  await expect(join(cluster.setup('q2'), target)).rejects.toThrow(SAVE);
  await expect(runLeave(cluster.context, {})).rejects.toThrow(SAVE);
  expect(cluster.calls).toEqual([]);
});
