import { describe, expect, test } from 'vitest';
import { OPTION_GROUPS } from '#adapters/config/options.ts';
import { config, failure, FILE, fileFailure, fromFile, warnings } from './run.ts';

describe('a configuration file', () => {
  test('is read from YAML', () => {
    const text = `
      name: n1
      data-dir: /data
      heartbeat-interval: 50
      grpc-keepalive-min-time: 1500000000
      listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2
      log-outputs: [stdout, a.log]
      pre-vote: no
      feature-gates: InitialCorruptCheck=true
    `;
    expect(fromFile(text)).toMatchObject({
      name: 'n1',
      dataDir: '/data',
      heartbeatMs: 50,
      grpcKeepalive: { minTimeMs: 1500 },
      listenClientUrls: [{ port: 1 }, { port: 2 }],
      log: { outputs: ['stdout', 'a.log'] },
      preVote: false,
      featureGates: { InitialCorruptCheck: true },
    });
  });

  test('is read from JSON', () =>
    expect(fromFile('{"name":"j",\n\t"data-dir":"d"}')).toMatchObject({ name: 'j', dataDir: 'd' }));

  test.each(['', ' \n', '# nothing\n', 'null', '{}'])('with the empty content %j gives the defaults', (text) =>
    expect(fromFile(text).name).toBe('default'),
  );

  test("overrides etcd's flags and environment variables", () => {
    const env = { ETCD_NAME: 'e', ETCD_NOPE: 'x' };
    const flags = `--config-file=${FILE} --name=f --heartbeat-interval=50`;
    expect(config(flags, env, 'data-dir: d')).toMatchObject({ name: 'default', dataDir: 'd', heartbeatMs: 100 });
    expect(warnings(flags, env, 'data-dir: d')).toEqual([]);
  });

  test.each<[string, Record<string, string>, string]>([
    [
      '--root-password-file=p',
      {},
      '--root-password-file has no effect beside --config-file: set root-password-file in',
    ],
    ['', { ETCD_BACKUP_TO: 'file:///b' }, 'ETCD_BACKUP_TO has no effect beside --config-file: set backup-to in'],
    ['--client-cert-allowed-cn=a', {}, 'set client-transport-security.allowed-cn in'],
    ['--auto-repair', { ETCD_AUTO_REPAIR: 'false' }, 'ETCD_AUTO_REPAIR has no effect'],
    ['--enable-ui=false', {}, '--enable-ui has no effect'],
  ])("fails the start beside quorate's own option: %s %j", (flag, env, line) => {
    expect(failure(`--config-file=${FILE} ${flag}`, env, 'enable-ui: true').line).toContain(line);
  });

  test("accepts quorate's own options if it agrees with them, and the image's default command", () => {
    const env = { ETCD_CONFIG_FILE: FILE, ETCD_BACKUP_TO: '', ETCD_SCRUB_INTERVAL: '60m' };
    const file = 'enable-ui: true\nscrub-interval: 1h';
    expect(config('--container-defaults --enable-ui --auto-repair', env, file)).toEqual(fromFile(file));
  });

  test('does not suppress the error for an invalid flag', () => {
    expect(failure(`--config-file=${FILE} --nope`, {}, 'name: x').exitCode).toBe(2);
    expect(failure(`--config-file=${FILE} --heartbeat-interval=x`, {}, 'name: x').exitCode).toBe(2);
  });

  test('that cannot be read is reported with its path and the cause', () => {
    const { line, exitCode } = failure('--config-file=/nonexistent');
    expect(line).toBe("--config-file /nonexistent: ENOENT: no such file or directory, open '/nonexistent'");
    expect(exitCode).toBe(1);
  });

  test('with only listen-client-urls keeps the default of advertise-client-urls', () => {
    const { advertiseClientUrls } = fromFile('listen-client-urls: http://127.0.0.1:22379');
    expect(advertiseClientUrls.map((url) => url.text)).toEqual(['http://localhost:2379']);
  });

  test.each([
    'listen-client-urls: ""',
    'initial-cluster-state: ""',
    'name: ~',
    'name: null',
    'data-dir: ""',
    'log-outputs: []',
  ])('with %s keeps the default', (text) => expect(fromFile(text)).toEqual(fromFile('')));
});

describe('configuration file keys', () => {
  test('that are unknown are ignored with a warning', () => {
    const text = 'name: n1\nnope: 1\nversion: true\ncert-file: x\nclient-transport-security: {what: 1}';
    const found = warnings(`--config-file=${FILE}`, {}, text);
    expect(found.map(({ fields }) => fields['key'])).toEqual([
      'nope',
      'version',
      'cert-file',
      'client-transport-security/what',
    ]);
    expect(found[0]).toEqual({ message: 'unknown key in the configuration file', fields: { path: FILE, key: 'nope' } });
  });

  test('are case-insensitive, and the last duplicate wins', () => {
    expect(fromFile('NAME: a\nData-Dir: d')).toMatchObject({ name: 'a', dataDir: 'd' });
    expect(fromFile('name: a\nname: b').name).toBe('b');
  });

  test('are accepted under their deprecated names', () => {
    expect(fromFile('experimental-watch-progress-notify-interval: 5000000000').watchProgressNotifyMs).toBe(5000);
    expect(fromFile('experimental-initial-corrupt-check: true').featureGates.InitialCorruptCheck).toBe(true);
  });

  test('of nested sections map to the corresponding flags', () => {
    expect(fileFailure('peer-transport-security: {cert-file: c.pem}')).toContain(
      '(--peer-cert-file=c.pem, --peer-key-file=)',
    );
    expect(fileFailure('peer-transport-security: {allowed-cn: [a], allowed-hostname: [b]}')).toContain(
      '--peer-cert-allowed-cn=a and --peer-cert-allowed-hostname=b are mutually exclusive',
    );
    expect(fileFailure('discovery-config: {client: {endpoints: [a]}}')).toContain(
      'both --discovery-token and --discovery-endpoints',
    );
    expect(fromFile('client-transport-security: {cert-file: "", auto-tls: false}').name).toBe('default');
    expect(fromFile('socket-options: {reuse-port: true}').reusePort).toBe(true);
  });

  test("for discovery are read in etcd's layout", () => {
    const file = 'discovery-config: {token: t, client: {endpoints: [a], secure: {cacert: ca.pem}}}';
    expect(fromFile(file).discovery).toMatchObject({
      token: 't',
      endpoints: ['a'],
      security: { authorities: 'ca.pem' },
    });
  });

  test('such as __proto__ and constructor have no special effect', () => {
    expect(fromFile('__proto__: {name: x}\nconstructor: 1').name).toBe('default');
  });
});

describe('configuration file values', () => {
  test.each([
    ['heartbeat-interval: 0x32', { heartbeatMs: 50 }],
    ['heartbeat-interval: 50.0', { heartbeatMs: 50 }],
    ['quota-backend-bytes: 1e9', { quotaBytes: 1e9 }],
    ['quota-backend-bytes: 1_000', { quotaBytes: 1000 }],
    ['quota-backend-bytes: -1', { quotaBytes: Infinity }],
    ['unsafe-no-fsync: yes', { unsafeNoFsync: true }],
    ['unsafe-no-fsync: on', { unsafeNoFsync: true }],
    ['name: !!str 5', { name: '5' }],
    ['initial-cluster-token: 12:30:45', { initialClusterToken: '12:30:45' }],
    ['initial-cluster-token: 2001-01-01', { initialClusterToken: '2001-01-01' }],
    ['x: &a n1\nname: *a', { name: 'n1' }],
    ['---\nname: a\n---\nname: b', { name: 'a' }],
    ['backend-batch-interval: -5', { backendBatchIntervalMs: 1000 }],
  ])('%j is accepted', (text, expected) => expect(fromFile(text)).toMatchObject(expected));

  test.each([
    ['name: 5', 'invalid value "5" for name in --config-file quorate.yaml: it must be text (quote it)'],
    ['name: on', 'for name in'],
    ['name: 0x10', 'for name in'],
    ['name: a\nname: 5', 'for name in'],
    [
      'heartbeat-interval: "5"',
      'invalid value "5" for heartbeat-interval in --config-file quorate.yaml: it must be an integer',
    ],
    ['heartbeat-interval: 5.5', 'it must be an integer'],
    ['heartbeat-interval: -5', 'it must not be negative'],
    ['max-concurrent-streams: 4294967296', 'it must lie between 0 and 4294967295'],
    ['heartbeat-interval: .inf', 'it must be an integer'],
    ['pre-vote: "yes"', 'it must be true or false, without quotes'],
    ['grpc-keepalive-min-time: 5s', 'it must be a whole number of nanoseconds'],
    ['listen-client-urls: foo', 'for listen-client-urls in'],
    ['listen-client-urls: [http://127.0.0.1:1]', 'it must be text'],
    ['listen-client-urls: http://example.com:1', 'for flag --listen-client-urls: one can only listen on an IP address'],
    ['log-outputs: stderr', 'it must be a list of texts'],
    ['initial-cluster-state: foo', 'it must be one of new, existing'],
    ['client-transport-security: foo', 'invalid value "foo" for client-transport-security'],
    ['client-transport-security:\n  allowed-hostname: foo', 'for client-transport-security.allowed-hostname in'],
    ['auto-compaction-retention: 5', 'it must be text'],
    ['heartbeat-interval: 300', 'at least 5 times'],
    ['cors: foo', 'for cors in'],
  ])('%j is rejected', (text, line) => expect(fileFailure(text)).toContain(line));

  test.each(['- a', '5', 'hello', 'name: [', 'name: *nope', '{"name": ', '\tname: x'])(
    'the malformed file %j is rejected with a one-line error',
    (text) => {
      expect(fileFailure(text)).toMatch(/^--config-file quorate\.yaml: /);
      expect(fileFailure(text)).not.toContain('\n');
    },
  );

  test('exponential alias expansion is rejected', () => {
    const levels = Array.from(
      { length: 12 },
      (_, i) => `a${i + 1}: &a${i + 1} [${Array(10).fill(`*a${i}`).join(',')}]`,
    );
    expect(fileFailure(`a0: &a0 [x]\n${levels.join('\n')}`)).toContain('--config-file');
  });
});

describe('a duration in a configuration file', () => {
  const OWN = ['scrub-interval', 'backup-interval', 'backup-snapshot-interval', 'backup-keep'];
  const BACKUP_TO = 'file:///mnt/backup';
  const withBackup = (line: string): string => `backup-to: ${BACKUP_TO}\n${line}`;

  test.each(['30d', '"30d"', '720h', '29.5d12h', '2592000000000000'])('%s is 30 days', (value) =>
    expect(fromFile(withBackup(`backup-keep: ${value}`)).backup?.keepMs).toBe(30 * 86_400_000),
  );

  test.each(OWN)('%s takes text, with the meaning of its flag', (name) => {
    const written = fromFile(withBackup(`${name}: 30m`));
    expect(written).toEqual(config(`--backup-to=${BACKUP_TO} --${name}=30m`));
    expect(written).not.toEqual(fromFile(withBackup('')));
  });

  test.each(['30 days', '1w', 'd', '30', '', '300000d'])('the text %j is rejected with its key', (value) =>
    expect(fileFailure(withBackup(`backup-keep: "${value}"`))).toContain(
      `invalid value "${value}" for backup-keep in --config-file quorate.yaml: it must be a duration with a unit`,
    ),
  );

  test.each(['true', '[5s]', '1.5', '-5s'])('%s is rejected', (value) =>
    expect(fileFailure(withBackup(`backup-interval: ${value}`))).toContain('backup-interval'),
  );

  test("etcd's keys take only nanoseconds, as in etcd", () => {
    const names = OPTION_GROUPS.flatMap(({ options }) => options)
      .filter(({ type, fileKey }) => type === 'duration' && fileKey === undefined)
      .map(({ name }) => name)
      .filter((name) => !OWN.includes(name) && !name.startsWith('experimental-'));
    expect(names).toContain('watch-progress-notify-interval');
    for (const name of names) expect(fileFailure(`${name}: 5s`)).toContain('a whole number of nanoseconds');
  });
});

test.for([
  ['30', Infinity],
  ['2592000000', Infinity],
  ['30s', 30_000],
  ['0', 0],
] as const)('backup-keep: %s keeps %d ms', ([value, keepMs]) => {
  expect(fromFile(`backup-to: file:///b\nbackup-keep: ${value}`).backup?.keepMs).toBe(keepMs);
});
