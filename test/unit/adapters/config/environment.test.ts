import { describe, expect, test } from 'vitest';
import { config, failure, warnings } from './run.ts';

describe('environment variables', () => {
  test('set options', () => {
    const env = { ETCD_NAME: 'n1', ETCD_HEARTBEAT_INTERVAL: '50', ETCD_UNSAFE_NO_FSYNC: 'true' };
    expect(config('', env)).toMatchObject({ name: 'n1', dataDir: 'n1.etcd', heartbeatMs: 50, unsafeNoFsync: true });
    expect(warnings('', env)).toEqual([]);
  });

  test('are accepted under deprecated names', () => {
    const env = { ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: '5s' };
    expect(config('', env).watchProgressNotifyMs).toBe(5000);
  });

  test('can be combined with flags for other options', () => {
    expect(config('--name=n1', { ETCD_DATA_DIR: 'd' })).toMatchObject({ name: 'n1', dataDir: 'd' });
  });

  test('take precedence over --container-defaults', () => {
    const urls = (env: Record<string, string>): string[] => {
      const { listenClientUrls, advertiseClientUrls, listenMetricsUrls } = config('--container-defaults', env);
      return [listenClientUrls, advertiseClientUrls, listenMetricsUrls].map((found) =>
        found.map(({ text }) => text).join(),
      );
    };
    const [clients, metrics] = ['http://0.0.0.0:2379', 'http://0.0.0.0:2381'];
    expect(urls({})).toEqual([clients, 'http://127.0.0.1:2379', metrics]);
    expect(urls({ ETCD_ADVERTISE_CLIENT_URLS: 'http://db:2379' })).toEqual([clients, 'http://db:2379', metrics]);
    const own = { ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:1', ETCD_ADVERTISE_CLIENT_URLS: 'http://db:1' };
    expect(urls(own)).toEqual(['http://0.0.0.0:1', 'http://db:1', metrics]);
    const { line } = failure('--container-defaults', { ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:1' });
    expect(line).toContain('--advertise-client-urls is required');
  });

  test.each(['other', 'n1', ''])('conflict with the flag for the same option, even with the value %j', (value) => {
    const { line, exitCode } = failure('--name=n1', { ETCD_NAME: value });
    expect(line).toContain(
      'conflicting environment variable "ETCD_NAME" is shadowed by corresponding command-line flag',
    );
    expect(exitCode).toBe(1);
  });

  test('with an invalid value are named in the error', () => {
    const { line, exitCode } = failure('', { ETCD_HEARTBEAT_INTERVAL: 'x' });
    expect(line).toBe('invalid value "x" for ETCD_HEARTBEAT_INTERVAL: it must be a whole number');
    expect(exitCode).toBe(1);
  });

  test('ETCD_LISTEN_CLIENT_URLS requires --advertise-client-urls too', () => {
    const env = { ETCD_LISTEN_CLIENT_URLS: 'http://127.0.0.1:1' };
    expect(failure('', env).line).toContain('--advertise-client-urls is required');
    expect(config('--advertise-client-urls=http://x:1', env).listenClientUrls).toHaveLength(1);
  });

  test('ETCD_CONFIG_FILE does not conflict with --config-file, which takes precedence', () => {
    expect(config('--config-file=quorate.yaml', { ETCD_CONFIG_FILE: '/nonexistent' }, 'name: f').name).toBe('f');
    expect(config('', { ETCD_CONFIG_FILE: 'quorate.yaml', ETCD_NAME: 'e', ETCD_NOPE: '1' }, 'name: f').name).toBe('f');
    expect(config('--config-file=', { ETCD_CONFIG_FILE: 'quorate.yaml' }, 'name: f').name).toBe('f');
  });
});

describe('unrecognized environment variables', () => {
  test('cause a warning that omits their values', () => {
    const found = warnings('', { ETCD_ROOT_PASSWORD: 'secret', ETCD_: 'x', ETCD_name: 'x', ETCD_HELP: 'true' });
    expect(found.map(({ message, fields }) => [message, fields['environment-variable']])).toEqual([
      ['unrecognized environment variable', 'ETCD_ROOT_PASSWORD'],
      ['unrecognized environment variable', 'ETCD_'],
      ['unrecognized environment variable', 'ETCD_name'],
      ['unrecognized environment variable', 'ETCD_HELP'],
    ]);
    expect(JSON.stringify(found)).not.toContain('secret');
  });

  test('of earlier etcd releases cause a warning, but ETCD_DISCOVERY is an error for a new member', () => {
    const left = { ETCD_ENABLE_V2: 'true', ETCD_PROXY: 'off', ETCD_EXPERIMENTAL_ENABLE_V2V3: '/v2' };
    expect(warnings('', left).map(({ fields }) => fields['environment-variable'])).toEqual(Object.keys(left));
    expect(() => config('', { ETCD_DISCOVERY: 'http://example.com/x' })).toThrow('--discovery');
  });

  test('include a known variable with an empty value, which keeps the default and causes a warning', () => {
    expect(config('', { ETCD_PRE_VOTE: '' }).preVote).toBe(true);
    expect(warnings('', { ETCD_PRE_VOTE: '' })).toHaveLength(1);
  });

  test('ETCD_VERSION is ignored with a warning', () => {
    expect(warnings('', { ETCD_VERSION: '3.6' })).toEqual([
      { message: 'cannot set special environment variable', fields: { 'environment-variable': 'ETCD_VERSION' } },
    ]);
    expect(warnings('', { ETCD_VERSION: '' })).toEqual([]);
  });

  test('without the ETCD_ prefix cause no warning', () =>
    expect(warnings('', { ETCDCTL_API: '3', PATH: '/bin', etcd_name: 'x' })).toEqual([]));

  test('do not include the variable of a legacy flag: ETCD_FORCE causes no warning', () =>
    expect(warnings('', { ETCD_FORCE: 'x' })).toEqual([]));
});
