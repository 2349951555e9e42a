/** The commands take their facts from the running cluster, and identify what they change. */
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { runLeave, runMembers } from '#tools/cli/cluster/membership.ts';
import { locateCluster } from '#tools/cluster/identity.ts';
import { init } from '#tools/cluster/init.ts';
import { join } from '#tools/cluster/join.ts';
import * as preflight from '#tools/cluster/preflight.ts';
import { readRecord, writeRecord } from '#tools/cluster/record.ts';
import { planRecovery, type Survivors } from '#tools/cluster/recover.ts';
import type { Setup } from '#tools/cluster/setup.ts';
import type { MemberState, MemberView } from '#tools/cluster/view.ts';
import { freePort } from '../../../support/free-port.ts';
import { DescribedCluster, voter } from './described-cluster.ts';

vi.mock('#tools/cluster/preflight.ts');

const PASSES = 'would add a learner';
const BACKUP = { 'backup-to': 'file:///missing/backup' };
const joining = (setup: Setup) => join(setup, { endpoints: [], clusterId: 'abcd', replace: undefined });
const showing = (name: string, ...values: readonly (string | number)[]) =>
  new DescribedCluster(values.map((value, at) => voter(at + 1, { settings: { [name]: String(value) } })));

describe('join', () => {
  test.for([
    [[9000, 9000], 8000, 'is 8000 here, but 9000 on q1, 9000 on q2', false],
    [[9000, 8000], 8000, PASSES, true],
    [[9000, 4000], 4000, 'is below the', true],
    [[4000, 4000], 4000, PASSES, false],
  ] as const)('beside the quotas %j, with %d: %s', async ([quotas, own, outcome, disagree]) => {
    const cluster = showing('quota-backend-bytes', ...quotas);
    await expect(joining(cluster.setup('q4', { 'quota-backend-bytes': own }))).rejects.toThrow(outcome);
    expect(cluster.warnings.join().includes('the voters disagree')).toBe(disagree);
    expect(cluster.warnings.join()).toMatch(/q1, q2 cannot show .*max-txn-ops/);
  });

  test("does not stop a member of another cluster's quorum", async () => {
    const cluster = new DescribedCluster().install();
    const other = { clusterId: 'ffff', hasQuorum: true, members: [voter(1)] };
    cluster.api.observe = (_, clusterId) => Promise.resolve(clusterId === 'ffff' ? other : cluster.view);
    const target = { endpoints: [], clusterId: 'ffff', replace: undefined };
    await expect(join(cluster.setup('q2'), target)).rejects.toThrow("this machine's member is part of a quorum");
  });

  test('keeps the backup and its encryption', async () => {
    await expect(joining(showing('backup-to', 'set').setup('q4'))).rejects.toThrow('backup-to is unset here');
    await expect(joining(showing('backup-key-file', 'plain', 'k').setup('q4', BACKUP))).rejects.toThrow('k on q2');
  });

  test.for([
    ['abcd', 1000, 'plain', 'lacks the backup that q1 writes'],
    ['1234', 3000, 'plain', 'lacks the backup that q1 writes'],
    ['abcd', 2000, 'a'.repeat(16), 'is encrypted'],
    ['abcd', 3000, 'plain', PASSES],
    ['1234', 2000, 'plain', PASSES],
  ] as const)('with a snapshot of %s at %d, key %s: %s', async ([tag, timeMs, key, outcome]) => {
    const cluster = new DescribedCluster([voter(1, { backupSnapshotMs: 2000, settings: {} })]);
    cluster.list(tag, timeMs, key);
    await expect(joining(cluster.setup('q4', BACKUP))).rejects.toThrow(outcome);
  });
});

describe('identity', () => {
  test('a clone neither removes nor starts its original, and joins under its own name', async () => {
    const cluster = new DescribedCluster().install();
    cluster.host.hasAddress = () => Promise.resolve(false);
    await expect(runLeave(cluster.context, {})).rejects.toThrow('not an address of this machine');
    await expect(joining(cluster.setup('q2'))).rejects.toThrow('runs on another machine');
    await expect(init(cluster.setup('q2'), () => expect.unreachable())).rejects.toThrow('runs on another machine');
    expect(cluster.calls).toEqual([]);
    await expect(joining(cluster.setup('q4'))).rejects.toThrow(PASSES);
  });

  test('behind NAT, leave knows the member by its process or by the address at which it listens', async () => {
    const { context, host, api, calls, folder } = new DescribedCluster([
      voter(1),
      voter(2, { startedSeconds: 5 }),
      voter(3),
    ]).install();
    host.hasAddress = (address) => Promise.resolve(address === '10.0.0.2');
    host.isRunning = () => true;
    const here = { memberId: '2', isServing: true, startedSeconds: 6 };
    api.state = () => Promise.resolve(here as MemberState);
    await expect(runLeave(context, {})).rejects.toThrow('not an address of this machine');
    here.startedSeconds = 5;
    await runLeave(context, {});
    host.isRunning = () => false;
    await runLeave(context, { name: 'q2' });
    folder.write('quorate.yaml', folder.read('quorate.yaml').replaceAll('0.0.0.0', '10.0.0.2'));
    await runLeave(context, {});
    expect(calls).toEqual(['remove 2', 'stop', 'remove 2', 'stop', 'remove 2', 'stop']);
  });

  test("a namesake in another cluster is not this machine's member", async () => {
    const { context, view, calls } = new DescribedCluster().install();
    view.clusterId = 'ffff';
    await expect(runLeave(context, {})).rejects.toThrow('member 2 of cluster abcd');
    await runLeave(context, { name: 'q2', endpoints: 'https://other:2379' });
    expect(calls.splice(0)).toEqual(['remove 2']);
    view.clusterId = 'abcd';
    await runLeave(context, { name: 'q2' });
    expect(calls).toEqual(['remove 2', 'stop']);
  });

  test('members finds the cluster through a peer, and shows a lost quorum and alarms', async () => {
    const { context, api, view } = new DescribedCluster([
      voter(1, { alarms: ['NOSPACE'] }),
      voter(2, 'down'),
    ]).install();
    view.hasQuorum = false;
    api.certificateExpiresMs = () => Promise.resolve(undefined);
    api.listAtPeer = (url) => Promise.resolve(url.includes('q2') ? [voter(9)] : view.members);
    const observe = vi.spyOn(api, 'observe');
    expect((await runMembers(context, {})).lines.join('\n')).toMatch(/^NO QUORUM.*\nALARM NOSPACE/m);
    expect(observe).toHaveBeenCalledWith(['https://q2:2379', 'https://q1:2379'], 'abcd');
  });

  test('what a start leaves on a new disk does not pass for the data', async () => {
    const cluster = new DescribedCluster([voter(1), voter(2, 'down'), voter(3)]).install();
    rmSync(`${cluster.folder.dir}/data/member/wal`, { recursive: true });
    await expect(joining(cluster.setup('q2'))).rejects.toThrow('add --replace q2');
    for (const record of [
      { operation: 'init', isBootstrapped: true },
      { operation: 'join', clusterId: 'abcd', isDone: true },
    ] as const) {
      writeRecord(cluster.host.layout, record);
      await expect(init(cluster.setup('q2'), () => expect.unreachable())).rejects.toThrow('`quorate join --replace`');
    }
    expect(cluster.calls).toEqual([]);
  });

  test('a machine without data still knows the ID of its cluster', async () => {
    const cluster = new DescribedCluster();
    cluster.setup('q2').writeConfiguration([]);
    writeRecord(cluster.host.layout, { operation: 'join', clusterId: 'abcd', endpoints: ['https://q1:2379'] });
    expect((await locateCluster(cluster.context)).clusterId).toBe('abcd');
  });

  test("join looks beyond an invitation's endpoints, and otherwise asks for a new one", async () => {
    const cluster = new DescribedCluster();
    cluster.api.observe = (urls) =>
      urls.includes('https://q1:2379') ? Promise.resolve(cluster.view) : Promise.reject(new Error('no voter responds'));
    await expect(joining(cluster.setup('q2'))).rejects.toThrow(/no voter responds.*`quorate invite` again/);
    await expect(joining(cluster.install().setup('q2'))).resolves.toBe(cluster.view);
  });

  /** From a backup that lists `voters`. */
  function planning(cluster: DescribedCluster, voters: MemberView[], endpoints: string[] = []) {
    const survivors: Partial<Survivors> = {
      survey: () => Promise.resolve({ candidates: [{ source: 'backup', revision: 1, detail: '' }], newest: 'backup' }),
      rehearse: () => Promise.resolve({ revision: 1, voters }),
      growth: () => Promise.resolve([]),
    };
    const request = { from: undefined, choice: '', gone: [], endpoints, clusterIds: ['abcd'], onSurvey() {} };
    return planRecovery(cluster.setup('q1'), { ...request, survivors: survivors as Survivors });
  }

  test('recover stops a member that waits for its peers on a new disk', async () => {
    const cluster = new DescribedCluster().install();
    rmSync(`${cluster.folder.dir}/data/member/wal`, { recursive: true });
    cluster.host.isRunning = () => true;
    vi.mocked(preflight.acceptsConnections).mockResolvedValue(false);
    await planning(cluster, []);
    expect(cluster.calls).toEqual(['pause', 'resume']);
  });

  test('recover does not advise stopping a quorum that only the backup lists', async () => {
    const cluster = new DescribedCluster();
    await expect(planning(cluster, cluster.view.members)).rejects.toThrow('serves with a quorum');
  });

  test('recover does not advise stopping a voter that it could not ask', async () => {
    const cluster = new DescribedCluster();
    cluster.api.observe = cluster.api.reachPeer = (): Promise<never> => Promise.reject(new Error('unknown CA'));
    expect((await planning(cluster, [voter(2)])).obstacles.join()).toMatch(/^q2 .*\(unknown CA\).*Stop it only if/);
  });

  test("at a former member's address, a successor blocks a recovery, and an unrelated cluster does not", async () => {
    const beside = (clusterId: string, revision: number, voters: MemberView[] = []) => {
      const cluster = new DescribedCluster([voter(2, { revision })]);
      cluster.view.clusterId = clusterId;
      return planning(cluster, voters, ['https://q2:2379']);
    };
    expect((await beside('ffff', 7)).obstacles).toEqual([]);
    await expect(beside('abcd', 7)).rejects.toThrow('serves with a quorum');
    await expect(beside('ffff', 1_000_000_007)).rejects.toThrow('serves with a quorum');
    await expect(beside('ffff', 7, [voter(2)])).rejects.toThrow('serves with a quorum');
  });

  test('init accepts a member of another command while it serves, and never starts it', async () => {
    const cluster = new DescribedCluster().install();
    writeRecord(cluster.host.layout, { operation: 'join', clusterId: 'abcd' });
    await init(cluster.setup('q2'), () => expect.unreachable());
    cluster.view.hasQuorum = false;
    await expect(init(cluster.setup('q2'), () => expect.unreachable())).rejects.toThrow('does not serve');
    expect([cluster.calls, readRecord(cluster.host.layout)?.operation]).toEqual([[], 'join']);
  });
});

test('init refuses an address that a peer dials', async () => {
  const actual = await vi.importActual<typeof preflight>('#tools/cluster/preflight.ts');
  const port = await freePort();
  vi.mocked(preflight.checkNotDialed).mockImplementationOnce((machine) =>
    actual.checkNotDialed({ ...machine, address: '127.0.0.1', port: port - 1 }),
  );
  const dialing = setInterval(
    () =>
      connect(port, '127.0.0.1')
        .on('error', () => {})
        .end('hello'),
    20,
  );
  onTestFinished(() => clearInterval(dialing));
  await expect(init(new DescribedCluster().setup('q1'), () => expect.unreachable())).rejects.toThrow(
    'peers at 127.0.0.1 still dial',
  );
});
