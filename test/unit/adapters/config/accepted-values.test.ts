/** Values with which etcd starts, and mistakes that are hard to see. */
import { expect, test } from 'vitest';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { config, failure, FILE, fileFailure, fromFile, warnings } from './run.ts';

const TLS = '--listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://a:1 --cert-file=c --key-file=k';
const STRONG = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256';
const WEAK = 'TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA';

function fileWarnings(file: string): string {
  return JSON.stringify(warnings(`--config-file=${FILE}`, {}, file));
}

test.each([
  ['enable-v2: true', 'ignoring a key that etcd has removed'],
  ['experimental-enable-v2v3: [1]', 'ignoring a key that etcd has removed'],
  ['discovery-proxy: http://a', 'ignoring a key that etcd has removed'],
  ['discovery: http://a\ninitial-cluster: default=http://localhost:2380,b=http://b:1', 'ignoring v2 discovery'],
  ['log-outputs: [systemd/journal]', 'logging to stderr'],
  [`cipher-suites: [${STRONG}, ${WEAK}]`, 'ignoring a weak cipher suite'],
  ['', 'the configuration file is empty'],
  ['# only a comment\n', 'the configuration file is empty'],
  ['{}', 'the configuration file is empty'],
  ['client-transport-security:\n\u00a0\u00a0cert-file: c', 'no-break space'],
])('the file %j causes a warning', (file, warning) => {
  expect(fileWarnings(file)).toContain(warning);
});

test('ETCD_DISCOVERY is an error for a member without data, and only a warning for one with data', () => {
  const env = { ETCD_DISCOVERY: 'http://a' };
  expect(failure('', env).line).toContain('--discovery is no longer there');
  const withData = parseCommandLine([], env, String, () => true);
  expect(withData).toMatchObject({ kind: 'run', warnings: [{ message: expect.stringContaining('v2 discovery') }] });
});

test('accepts the log level, output and rotation values that etcd accepts', () => {
  expect(config('', { ETCD_LOG_LEVEL: 'WARNING' }).log.level).toBe('warn');
  const journal = config('--log-outputs=systemd/journal --enable-log-rotation').log;
  expect([journal.outputs, journal.rotation]).toEqual([['stderr'], undefined]);
  for (const json of ['null', '{"maxage":-1,"maxbackups":-1}']) {
    const { log } = config(`--log-outputs=a --enable-log-rotation --log-rotation-config-json=${json}`);
    expect(log.rotation).toMatchObject({ ageMsMax: 0, backupsMax: 0 });
  }
});

test('a weak cipher suite is not enabled even if it is listed', () => {
  const ciphersOf = (names: string): string | undefined => config(`${TLS} --cipher-suites=${names}`).clientTls?.ciphers;
  expect(ciphersOf(`${STRONG},${WEAK}`)).toBe(ciphersOf(STRONG));
  expect(ciphersOf(WEAK)).toBe(ciphersOf('TLS_AES_128_GCM_SHA256'));
  expect(failure(`--cipher-suites=${WEAK} --tls-max-version=TLS1.2`).line).toContain('no client could connect');
});

test('a configuration file can restrict the common names of client certificates', () => {
  const security = '{cert-file: c, key-file: k, allowed-cn: [a]}';
  const { clientTls } = fromFile(`listen-client-urls: https://127.0.0.1:1\nclient-transport-security: ${security}`);
  expect(clientTls?.allowedCommonNames).toEqual(['a']);
});

test('zero means the default for --warning-unary-request-duration and self-signed-cert-validity', () => {
  expect(config('--warning-unary-request-duration=0').warningUnaryRequestMs).toBe(300);
  const { peerTls } = fromFile('self-signed-cert-validity: 0\npeer-transport-security: {auto-tls: true}');
  expect(peerTls?.selfSigned?.validityYears).toBe(1);
});

test('repeated --feature-gates flags accumulate', () => {
  const { featureGates } = config('--feature-gates=LeaseCheckpoint=true --feature-gates=InitialCorruptCheck=true');
  expect(featureGates).toMatchObject({ LeaseCheckpoint: true, InitialCorruptCheck: true });
});

test('a Unix socket URL with a single slash is accepted', () => {
  expect(config('--listen-metrics-urls=unix:/run/a').listenMetricsUrls).toMatchObject([{ path: '/run/a' }]);
});

test.each([
  '--initial-advertise-peer-urls=http://[fd00::1]:1 --initial-cluster=default=http://[FD00:0::1]:1',
  '--initial-cluster-state=existing --initial-cluster=default=http://10.0.0.1:1,b=http://10.0.0.2:1',
])("the member's own peer URL may be spelled differently in --initial-cluster: %s", (flags) => {
  expect(config(flags).initialCluster[0]?.name).toBe('default');
});

test('errors point out a no-break space in flags, variables and files', () => {
  expect(failure(['--name\u00a0a']).line).toContain('no-break space (U+00A0)');
  expect(failure('', { ETCD_SNAPSHOT_COUNT: '5\u00a0' }).line).toContain('no-break space (U+00A0)');
  expect(fileFailure('# a\u00a0comment\nname: a\nmax-wals:\u00a05\n')).toContain('line 3 contains a no-break space');
  expect(fileFailure('# a\u00a0comment\nmax-wals: x\n')).not.toContain('no-break');
});

test.each([
  ['log-outputs: [\na,\nb\n]', 'log-outputs: [a, b]'],
  [
    'socket-options:\n  reuse-port: true\nlog-outputs: [a,\nb]#c',
    'socket-options: {\nreuse-port: true\n}\nlog-outputs: [a, b]',
  ],
  ['data-dir: "a\nb\\\nc"\nname: \'d\'#e', 'data-dir: a bc\nname: d'],
  ['data-dir: .', 'data-dir: "."'],
])("non-standard YAML that Go's library accepts is accepted: %j", (lenient, standard) => {
  expect(fromFile(lenient)).toEqual(fromFile(standard));
});

test.each(['data-dir: "a\nname: b\n', 'log-outputs: [a\nname: b\n'])('an unclosed value is an error: %j', (file) => {
  expect(fileFailure(file)).toMatch(/Missing closing|end with a \]/);
});

test('quoted text continues on the next line in a file with CRLF', () => {
  expect(fromFile('data-dir: "a\r\nb"\r\n').dataDir).toBe('a b');
});

test.each(['v2-deprecation: never', 'experimental-compaction-batch-limit: many'])(
  'an invalid value of a key that etcd does not read is ignored: %s',
  (file) => {
    expect(fileWarnings(file)).toContain('ignoring an invalid value');
    expect(fromFile(file)).toEqual(fromFile(''));
  },
);

test('a null list item is an empty string, so that a list of allowed names still restricts', () => {
  const { peerTls } = fromFile('peer-transport-security:\n  cert-file: c\n  key-file: k\n  allowed-cn:\n  -\n');
  expect(peerTls?.allowedCommonNames).toEqual(['']);
});

test.each([
  ['http://user:secret@127.0.0.1:1', 'http://127.0.0.1:1'],
  ['http://[::1]:1?secret#a, http://127.0.0.1:2#', 'http://[::1]:1,http://127.0.0.1:2'],
  ['http://127.0.0.1:', 'http://127.0.0.1:0'],
])(
  'the listen URL %s is reduced to scheme, host and port with a warning, but is invalid as an advertised URL',
  (given, meant) => {
    expect(config([`--listen-peer-urls=${given}`])).toEqual(config(`--listen-peer-urls=${meant}`));
    const logged = JSON.stringify(warnings([`--listen-peer-urls=${given}`]));
    expect(logged).toContain('only the scheme, host and port');
    expect(logged).not.toContain('secret');
    expect(failure([`--advertise-client-urls=${given}`]).line).toContain('invalid value');
  },
);

test('an empty listen flag turns the listener off, with a warning', () => {
  expect(config('--listen-peer-urls=').listenPeerUrls).toEqual([]);
  expect(warnings('--listen-peer-urls=')).toMatchObject([{ fields: { flag: '--listen-peer-urls' } }]);
  expect(warnings('--listen-metrics-urls= --listen-peer-urls=unix://a@b?c')).toEqual([]);
});
