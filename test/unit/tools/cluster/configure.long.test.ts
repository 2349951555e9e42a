/** `configure`, against a cluster that the test describes. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { parseConfigFile } from '#adapters/config/config-file.ts';
import { fileDigest } from '#adapters/config/file-digest.ts';
import type { OptionSpec, OptionType } from '#adapters/config/option-spec.ts';
import { valueFromText } from '#adapters/config/option-value.ts';
import { OPTION_GROUPS, type OptionName } from '#adapters/config/options.ts';
import { parseUrlList } from '#adapters/config/url-address.ts';
import { runConfigure } from '#tools/cli/cluster/configure.ts';
import { hostsOf } from '#tools/cluster/authority.ts';
import { checkPodMetrics } from '#tools/cluster/configure-plan.ts';
import { acceptsConnections } from '#tools/cluster/preflight.ts';
import { backupKeyIdOf } from '#tools/cluster/settings.ts';
import { Refusal } from '#tools/cluster/steps.ts';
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

describe('the table of flags', () => {
  const specs = OPTION_GROUPS.flatMap(({ options }) => options).filter(({ support }) => support === 'supported');
  const FIXED = `name data-dir wal-dir listen-peer-urls listen-client-urls listen-client-http-urls advertise-client-urls
    initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token force-new-cluster config-file version`.split(
    /\s+/,
  );
  const isFixed = ({ name }: OptionSpec): boolean => FIXED.includes(name) || name.startsWith('discovery-');
  const BY_TYPE: Partial<Record<OptionType, string>> = {
    bool: 'T',
    duration: '1m30.5s',
    list: 'a,b',
    urls: 'http://127.0.0.1:1,http://127.0.0.1:2',
  };
  const BY_NAME: Readonly<Record<string, string>> = {
    'prefix-quota': '/registry/events/=1GiB,/jobs/=5keys',
    cors: 'https://a.example:443',
    'resource-type-quota': '25%',
    'tenant-quota': '/tenants/=1GiB',
    'feature-gates': 'InitialCorruptCheck=true',
    'cipher-suites': 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
    'tls-max-version': 'TLS1.3',
    'backup-to': BACKUP['backup-to'],
    'restore-from': BACKUP['backup-to'],
  };
  /** The server takes these only together. */
  const NEEDS: Readonly<Record<string, string>> = {
    'client-cert-file': 'client-key-file=k',
    'client-key-file': 'client-cert-file=c',
    'peer-client-cert-file': 'peer-client-key-file=k',
    'peer-client-key-file': 'peer-client-cert-file=c',
    'enable-log-rotation': 'log-outputs=/var/log/q',
    'experimental-enable-lease-checkpoint-persist': 'experimental-enable-lease-checkpoint=true',
  };
  const textOf = (spec: OptionSpec): string => BY_NAME[spec.name] ?? BY_TYPE[spec.type] ?? (spec.default || '1');

  // The key's file is copied, which a test above covers.
  test.for(specs.filter((spec) => !isFixed(spec) && spec.name !== 'backup-key-file'))(
    '$name gets the value of its flag',
    async (spec) => {
      const { context, folder } = new DescribedCluster().install();
      const name = spec.name as OptionName;
      await runConfigure(context, { set: [`${name}=${textOf(spec)}`, NEEDS[name] ?? []].flat() });
      const { values } = parseConfigFile('', folder.read('quorate.yaml'));
      expect([values.isSet(name), values.get(name)]).toEqual([true, valueFromText(spec, textOf(spec))]);
    },
  );

  test.for(specs.filter(isFixed))('$name is refused', async (spec) => {
    const { context } = new DescribedCluster().install();
    await expect(runConfigure(context, { set: `${spec.name}=${textOf(spec)}` })).rejects.toThrow(
      /identity|not a setting/,
    );
  });
});

test.for([
  [['prefix-quota=/a/=1GiB', 'prefix-quota=[/b/=1GiB]'], 'prefix-quota', ['/a/=1GiB', '/b/=1GiB']],
  [['auto-compaction-retention="1"'], 'auto-compaction-retention', '1'],
  [['client-transport-security={allowed-cn: [a]}'], 'client-cert-allowed-cn', ['a']],
  [['client-transport-security.allowed-cn=a'], 'client-cert-allowed-cn', ['a']],
  [['watch-progress-notify-interval=2s'], 'watch-progress-notify-interval', 2000],
] as const)('--set %j is in effect, beside a former name in the file', async ([set, name, value]) => {
  const { context, folder } = new DescribedCluster().install();
  folder.write('quorate.yaml', `${folder.read('quorate.yaml')}experimental-watch-progress-notify-interval: 7\n`);
  await runConfigure(context, { set });
  expect(parseConfigFile('', folder.read('quorate.yaml')).values.get(name)).toEqual(value);
});

test('null removes a setting from its section', async () => {
  const { context, folder } = new DescribedCluster().install();
  const before = folder.read('quorate.yaml');
  await runConfigure(context, { set: ['peer-cert-allowed-cn=a', 'raft-read-timeout=9s'] });
  await runConfigure(context, { set: ['peer-cert-allowed-cn=null', 'raft-read-timeout=null'] });
  expect(folder.read('quorate.yaml')).toBe(before);
});

test.for([
  ['watch-progress-notify-interval=10', /is 10 nanoseconds/],
  ['scrub-interval=43200000', /give a unit/],
  ['root-password-file=/password', /turns on authentication.*API server/],
  ['root-password-file=null', /authentication stays on/],
  ['max-request-bytes=10', /only 10 bytes/],
  ['client-cert-allowed-cn=apiserver', /lacks root/],
  ['client-crl-file=/missing/crl', /cannot start without/],
  ['auto-compaction-mode=revision auto-compaction-retention=8h', /never compact/],
  ['compaction-sleep-interval=5ms scrub-interval=0 client-cert-allowed-cn=root,apiserver', /^$/],
] as const)('the warnings of %s', async ([set, expected]) => {
  const cluster = new DescribedCluster([voter(2)]).install();
  await cluster.setup('q2').certificateSteps()[0]?.run();
  await runConfigure(cluster.context, { set: set.split(' '), 'dry-run': true });
  expect(cluster.warnings.join()).toMatch(expected);
});

test("a pod keeps the metrics port that the kubelet probes, and gets no node's address", () => {
  const change = (urls: string) => () => checkPodMetrics(parseUrlList('http://127.0.0.1:2381'), parseUrlList(urls));
  expect(change('http://0.0.0.0:2381')).not.toThrow();
  expect(change('http://0.0.0.0:9000')).toThrow('the kubelet probes');
  expect(change('http://127.0.0.1:2381,http://10.0.0.1:2381')).toThrow('use 0.0.0.0');
});

test('a setting that is only in the file restarts the member, and a comment does not', async () => {
  const { context, view, calls, folder } = new DescribedCluster().install();
  const loaded = folder.read('quorate.yaml');
  view.members[1] = voter(2, { fileDigest: fileDigest(loaded) });
  folder.write('quorate.yaml', `# A comment\n${loaded}`);
  expect((await runConfigure(context, {})).json).toMatchObject({ state: 'unchanged' });
  folder.write('quorate.yaml', `${loaded}enable-ui: true\n`);
  await runConfigure(context, { set: 'enable-ui=true' });
  expect(calls).toEqual(RESTART);
});

test('--san adds names without a restart', async () => {
  const cluster = new DescribedCluster([voter(2)]).install();
  await cluster.setup('q2').certificateSteps()[0]?.run();
  const hosts = (): string[] => hostsOf(cluster.folder.read('pki/server.crt'));
  const [before, san] = [hosts(), 'lb.example,fd00::1'];
  await runConfigure(cluster.context, { san, 'dry-run': true });
  expect(hosts()).toEqual(before);
  for (const state of ['reissued', 'unchanged'])
    expect((await runConfigure(cluster.context, { san })).json).toMatchObject({ state });
  expect([hosts(), cluster.calls]).toEqual([[...before, 'lb.example', 'fd00::1'], []]);
});

describe("the cluster's lock", () => {
  test.for([
    ['a dry run', [voter(1), voter(2), voter(3)], true, false],
    ['a sole member', [voter(2)], true, false],
    ['a member that is down', [voter(1), voter(2, 'down'), voter(3)], true, false],
    ['an alarm', [voter(1, { alarms: ['NOSPACE'] }), voter(2), voter(3)], true, true],
    ['no quorum', [voter(1, 'down'), voter(2)], false, true],
  ] as const)('is not taken with %s', async ([name, members, hasQuorum, warns]) => {
    const { context, api, view, warnings } = new DescribedCluster([...members]).install();
    view.hasQuorum = hasQuorum;
    const acquire = vi.spyOn(api.lock, 'acquire');
    await runConfigure(context, { ...SET, 'allow-downtime': true, 'dry-run': name === 'a dry run' });
    expect([acquire.mock.calls, warnings.join().includes('one machine at a time')]).toEqual([[], warns]);
  });

  test('is done without if the cluster denies it', async () => {
    const { context, api, calls, warnings } = new DescribedCluster().install();
    api.lock.acquire = () => Promise.reject(new Refusal('permission denied'));
    await runConfigure(context, SET);
    expect([calls, warnings[0]]).toEqual([RESTART, expect.stringContaining('permission denied')]);
  });

  test.for([
    ['on q1 holds', { acquire: () => Promise.resolve('q1') }],
    ['has expired', { renew: () => Promise.resolve(false) }],
  ] as const)('prevents any change: %s', async ([message, lock]) => {
    const { context, api, calls, folder } = new DescribedCluster().install();
    Object.assign(api.lock, lock);
    await expect(runConfigure(context, SET)).rejects.toThrow(message);
    expect([calls, folder.read('quorate.yaml').includes('max-txn-ops')]).toEqual([[], false]);
  });
});
