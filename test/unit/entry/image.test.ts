/** What the image's entry point makes of settings for etcd's and Bitnami's images. */
import { describe, expect, test } from 'vitest';
import { parseCommandLine, type CommandLine } from '#adapters/config/command-line.ts';
import type { Environment } from '#adapters/config/environment.ts';
import type { Container } from '../../../src/entry/image/container.ts';
import { mustJoin } from '../../../src/entry/image/peers.ts';
import { planDropIn, planOtherTarget } from '../../../src/entry/image/plan.ts';

const BITNAMI = '/bitnami/etcd/data';
const ETCD = '/var/lib/etcd/default.etcd';
const YAML = '/opt/bitnami/etcd/conf/etcd.yaml';
const REMOVAL = '/bitnami/etcd/member_removal.log';

interface Given {
  readonly args?: readonly string[];
  readonly env?: Environment;
  readonly data?: readonly string[];
  readonly mounts?: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
}

function containerOf({ data = [], mounts = [], files = {} }: Given): Container {
  return {
    workingDir: '/var/lib/etcd',
    mountPoints: () => ['/', ...mounts],
    hasData: (dir) => data.includes(dir),
    exists: (path) => path in files,
    readText: (path) => files[path] ?? expect.fail('ENOENT'),
  };
}

function start(given: Given): Extract<CommandLine, { kind: 'run' }> & { readonly env: Environment } {
  const { args = [] } = given;
  const container = containerOf(given);
  const parse = (env: Environment): CommandLine => parseCommandLine(args, env, (path) => container.readText(path));
  const { command, env } = planDropIn(args, given.env ?? {}, parse, container);
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  return { ...command, env };
}

describe('the drop-in target', () => {
  test.each<[Given, string]>([
    [{}, 'default.etcd'],
    [{ data: [BITNAMI] }, BITNAMI],
    [{ mounts: ['/bitnami'] }, BITNAMI],
    [{ mounts: [BITNAMI] }, BITNAMI],
    [{ mounts: ['/bitnami/etc'] }, 'default.etcd'],
    [{ mounts: ['/bitnami/etcd'], data: [ETCD] }, ETCD],
    [{ env: { ALLOW_NONE_AUTHENTICATION: 'yes', ETCD_ON_K8S: 'yes' } }, BITNAMI],
    [{ args: ['-name', 'n'], data: ['/n.etcd'] }, '/n.etcd'],
    [{ args: ['--data-dir=/d'], mounts: ['/bitnami/etcd'] }, '/d'],
    [{ env: { ETCD_DATA_DIR: ETCD }, data: [BITNAMI, ETCD] }, ETCD],
    [{ env: { ETCD_START_FROM_SNAPSHOT: 'yes' }, data: [BITNAMI], files: { [REMOVAL]: '' } }, BITNAMI],
    [{ env: { ETCD_CONFIG_FILE: YAML }, files: { [YAML]: 'data-dir: /d' } }, '/d'],
  ])('with %j uses %s', (given, dataDir) => {
    expect(start(given)).toMatchObject({ config: { dataDir }, warnings: [] });
  });

  test.each<[Given, string]>([
    [{ data: [BITNAMI, ETCD] }, `${BITNAMI} and in ${ETCD}`],
    [{ env: { ETCD_DATA_DIR: '/d' }, data: [BITNAMI] }, `${BITNAMI} has data`],
    [{ env: { ETCD_CONFIG_FILE: YAML }, files: { [YAML]: 'name: a' }, data: [BITNAMI] }, `${BITNAMI} has data`],
    [{ env: { ETCD_CONFIG_FILE: YAML }, files: { [YAML]: 'name: a' }, mounts: ['/bitnami/etcd'] }, 'on no volume'],
    [{ env: { ETCD_CONFIG_FILE: YAML }, files: { [YAML]: 'name: a' }, data: ['/a.etcd'] }, '/a.etcd has data'],
    [{ files: { [YAML]: '' } }, 'etcd.yaml exists'],
    [{ env: { ETCD_CFG_CLIENT_CERT_AUTH: 'true' } }, 'ETCD_CFG_CLIENT_CERT_AUTH'],
    [{ env: { ALLOW_NONE_AUTHENTICATION: 'no' } }, 'ALLOW_NONE_AUTHENTICATION'],
    [{ env: { ETCD_ROOT_PASSWORD: '' } }, 'ETCD_ROOT_PASSWORD is empty'],
    [{ env: { ETCD_ROOT_PASSWORD_FILE: '/p' } }, 'ETCD_ROOT_PASSWORD_FILE=/p: ENOENT'],
    [{ env: { ETCD_ROOT_PASSWORD_FILE: '/p' }, files: { '/p': '\n' } }, 'the file is empty'],
    [{ env: { ETCD_DISASTER_RECOVERY: 'TRUE' } }, 'disasterRecovery'],
    [{ env: { ETCD_START_FROM_SNAPSHOT: 'yes' } }, 'startFromSnapshot'],
    [{ data: [BITNAMI], files: { [REMOVAL]: 'Member  e9e05c5 removed from cluster cdf8\n' } }, 'member e9e05c5'],
    [{ data: [BITNAMI], files: { [REMOVAL]: 'Member 1 removed' } }, 'If they run quorate, keep this image'],
  ])('refuses %j', (given, message) => {
    expect(() => start(given)).toThrow(message);
  });

  test("listens on all addresses only with Bitnami's variables", () => {
    expect(start({ data: [BITNAMI] }).config.listenClientUrls).toMatchObject([{ host: 'localhost' }]);
    expect(start({ env: { ETCD_ROOT_PASSWORD_FILE: '/p' }, files: { '/p': 'secret\n' } })).toMatchObject({
      env: { ETCD_ROOT_PASSWORD: 'secret' },
      config: { listenClientUrls: [{ host: '0.0.0.0' }] },
    });
  });

  test.each([
    ['a new cluster', { a: false, b: false }, false],
    ['a late initial member', { a: false, b: true }, false],
    ['a lost volume', { a: true, b: true }, true],
    ['an added member', { '': false, b: true }, true],
  ])('decides whether to join for %s', (_, served, expected) => {
    const members = Object.entries(served).map(([name, has]) => ({
      id: 1n,
      name,
      peerURLs: [],
      clientURLs: has ? ['url'] : [],
      isLearner: false,
    }));
    expect(mustJoin('a', [{ members }])).toBe(expected);
  });
});

describe('the other targets', () => {
  const plan = (given: Given): CommandLine => {
    const container = { ...containerOf(given), workingDir: '/var/lib/quorate' };
    const parse = (env: Environment): CommandLine => parseCommandLine(given.args ?? [], env, () => 'name: default');
    return planOtherTarget(given.env ?? {}, parse, container);
  };

  test.each<[Given, string]>([
    [{ env: { ETCD_ROOT_PASSWORD: 'secret' } }, 'ETCD_ROOT_PASSWORD would not turn authentication on'],
    [{ env: { ALLOW_NONE_AUTHENTICATION: 'no' } }, 'set --root-password-file'],
    [{ data: [ETCD] }, `to ${ETCD} to serve that data, or to /var/lib/quorate/default.etcd for a new store`],
    [{ args: ['--config-file=c'], data: [BITNAMI] }, `${BITNAMI} has data`],
  ])('refuse %j', (given, message) => {
    expect(() => plan(given)).toThrow(message);
  });

  test.each<Given>([
    { env: { ALLOW_NONE_AUTHENTICATION: 'yes', ETCD_ROOT_PASSWORD: '' } },
    { env: { ALLOW_NONE_AUTHENTICATION: 'no', ETCD_ROOT_PASSWORD_FILE: '/p' } },
    { data: [ETCD, '/var/lib/quorate/default.etcd'] },
    { env: { ETCD_DATA_DIR: ETCD }, data: [ETCD] },
    { env: { ETCD_DATA_DIR: '/var/lib/quorate/default.etcd' }, data: [ETCD] },
  ])('start with %j', (given) => {
    expect(plan(given).kind).toBe('run');
  });

  test('warn of data beside a new store that the operator has named', () => {
    expect(plan({ args: ['--data-dir=/d'], data: [ETCD] })).toMatchObject({ warnings: [{ fields: { other: ETCD } }] });
  });
});
