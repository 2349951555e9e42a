/** `configure`, against a cluster that the test describes. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { runConfigure } from '#tools/cli/cluster/configure.ts';
import { acceptsConnections } from '#tools/cluster/preflight.ts';
import { backupKeyIdOf } from '#tools/cluster/settings.ts';
import { DescribedCluster, voter } from './described-cluster.ts';

vi.mock('#tools/cluster/preflight.ts');

const SET = { set: 'max-txn-ops=9' };
const BACKUP = { 'backup-to': 'file:///missing/backup' };
const RESTART = ['pause', 'resume'];

test('a change restarts the member once, and names the members that differ', async () => {
  const members = [voter(1, { settings: { 'max-txn-ops': '128' } }), voter(2), voter(3)];
  const { context, calls, folder } = new DescribedCluster(members).install();
  const before = folder.read('quorate.yaml');
  expect((await runConfigure(context, { ...SET, 'dry-run': true })).json).toMatchObject({
    changes: ['max-txn-ops: (default) -> 9'],
  });
  expect((await runConfigure(context, SET)).lines).toContain('q1 still differs in max-txn-ops.');
  expect((await runConfigure(context, SET)).json).toMatchObject({ state: 'unchanged' });
  expect([calls, folder.read('quorate.yaml')]).toEqual([RESTART, `${before}max-txn-ops: 9\n`]);
  await runConfigure(context, { set: 'max-txn-ops=null' });
  expect(folder.read('quorate.yaml')).toBe(before);
});

test.for([
  ['in --set', { set: 'max-txn-ops=many' }, undefined],
  ['KEY=VALUE', { set: 'max-txn-ops=' }, undefined],
  ['would ignore max-txn-opz', { set: 'max-txn-opz=9' }, undefined],
  ['omit data-dir', { set: 'data-dir=/other' }, undefined],
  ['would stop all writes', { set: 'quota-backend-bytes=4000' }, undefined],
  ['fewer than three voters', SET, [voter(1), voter(2)]],
  ['q3 does not serve', SET, [voter(1), voter(2), voter(3, 'down')]],
  ['not every member shows', BACKUP, [voter(1), voter(2), voter(3, 'down')]],
] as const)('a refusal changes nothing: %s', async ([message, args, members]) => {
  const { context, calls, folder } = new DescribedCluster(members && [...members]).install();
  const before = folder.read('quorate.yaml');
  await expect(runConfigure(context, args)).rejects.toThrow(message);
  expect([calls, folder.read('quorate.yaml')]).toEqual([[], before]);
});

test('settings that do not serve are taken back, also after an interruption', async () => {
  const { context, host, calls, folder } = new DescribedCluster().install();
  const before = folder.read('quorate.yaml');
  host.isFailing = () => folder.read('quorate.yaml') !== before;
  vi.spyOn(host, 'pause').mockRejectedValueOnce(new Error('interrupted'));
  await expect(runConfigure(context, SET)).rejects.toThrow('interrupted');
  await expect(runConfigure(context, SET)).rejects.toThrow('The old ones are back: the member is serving');
  expect([calls, folder.read('quorate.yaml')]).toEqual([[...RESTART, ...RESTART], before]);
});

test.for([
  [false, true, true],
  [true, false, true],
  [true, true, false],
] as const)('quorum before: %s, the peer runs: %s, so the settings stay: %s', async ([hadQuorum, peerRuns, stay]) => {
  const { context, host, view, folder } = new DescribedCluster([voter(1), voter(2)]).install();
  view.hasQuorum = hadQuorum;
  host.resume = () => void Object.assign(view, { hasQuorum: false, members: [voter(1, 'down'), voter(2, 'down')] });
  vi.mocked(acceptsConnections).mockImplementation((url) => Promise.resolve(peerRuns || url.includes('q2')));
  const result = await runConfigure(context, { ...SET, 'allow-downtime': true }).then(({ lines }) => lines[0], String);
  expect(result).toContain(stay ? 'waits for a quorum' : 'The old ones are back');
  expect(folder.read('quorate.yaml').includes('max-txn-ops')).toBe(stay);
});

test('a member that is down needs no quorum, and stays down', async () => {
  const { context, view, calls } = new DescribedCluster([voter(1), voter(2, 'down')]).install();
  view.hasQuorum = false;
  expect([(await runConfigure(context, SET)).json, calls]).toMatchObject([{ state: 'stored' }, []]);
});

test("the first machine creates the backup's key, and a later one needs the same", async () => {
  const first = new DescribedCluster().install();
  first.list('1234', 1000);
  await expect(runConfigure(first.context, BACKUP)).rejects.toThrow('give another --backup-to');
  first.folder.write('listing', '[]');
  await runConfigure(first.context, BACKUP);
  const backupKey = btoa(first.folder.read('pki/backup.key'));
  const settings = { 'backup-to': 'set', 'backup-key-file': backupKeyIdOf({ backupKey }) };
  const later = new DescribedCluster([voter(1, { settings, backupSnapshotMs: 1000 }), voter(2), voter(3)]).install();
  const { context, folder } = later;
  for (const key of [{}, { 'backup-key-file': folder.write('other', 'k'.repeat(32)) }])
    await expect(runConfigure(context, { ...BACKUP, ...key })).rejects.toThrow("give the cluster's key");
  const invited = (clusterId: string) => {
    const shared = { caCertificates: '', caKey: '', options: BACKUP, backupKey };
    const invitation = { kind: 'quorate-invitation-1', clusterId, endpoints: [], machine: {}, settings: shared };
    return runConfigure(context, { invitation: folder.write('invitation', JSON.stringify(invitation)) });
  };
  await expect(invited('ffff')).rejects.toThrow('is of cluster ffff');
  await expect(invited('abcd')).rejects.toThrow('lacks the backup that q1 writes');
  later.list('abcd', 1000);
  expect((await invited('abcd')).lines).toContain('q3 still differs in backup-to.');
  expect(btoa(folder.read('pki/backup.key'))).toBe(backupKey);
  expect(folder.read('quorate.yaml')).toContain('backup-key-file:');
  await expect(runConfigure(context, { set: 'backup-key-file=null' })).rejects.toThrow('keeps its encryption');
});

test("an unrelated change does not store the shell's credentials", async () => {
  const cluster = new DescribedCluster().install();
  cluster.setup('q2', { 'backup-to': 's3://b' }).writeConfiguration([]);
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'personal');
  onTestFinished(() => void vi.unstubAllEnvs());
  await runConfigure(cluster.context, SET);
  expect(() => cluster.folder.read('backup.env')).toThrow('ENOENT');
});
