/** The drop-in target, with files and volumes that were made for etcd's or Bitnami's image. */
import { randomUUID } from 'node:crypto';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ETCD, lacks } from '../support/needs.ts';
import { etcdSeries } from '../support/real-etcd.ts';
import { docker, ENGINE, image } from './support/engine.ts';
import { etcdImage } from './support/etcd-image.ts';

const SCRIPTS = '/opt/bitnami/scripts/etcd';
const POLL = { timeout: 60_000, interval: 250 };

async function create(kind: 'volume' | 'network'): Promise<string> {
  const name = `quorate-${randomUUID()}`;
  await docker(kind, 'create', name);
  onTestFinished(async () => {
    await docker(kind, 'rm', name);
  });
  return name;
}

/** Resolves to the container's name once it serves. */
async function serve(...args: string[]): Promise<string> {
  const name = `quorate-${randomUUID()}`;
  onTestFinished(async () => {
    await docker('rm', '--force', '--volumes', name);
  });
  await docker('run', '--detach', '--name', name, ...args);
  await expect.poll(() => docker('logs', name), POLL).toContain('ready to serve client requests');
  return name;
}

const etcdctl = (name: string, ...args: string[]): Promise<string> =>
  docker('exec', name, 'etcdctl', '--dial-timeout=30s', '--command-timeout=30s', ...args);

/** Through the gateway, because etcdctl 3.5 has no such command. */
async function downgrade(name: string, version: string): Promise<void> {
  const script = `const url = 'http://127.0.0.1:2379';
    await fetch(url + '/v3/maintenance/downgrade', { method: 'POST', body: '{"action":"ENABLE","version":"${version}"}' });
    console.log((await (await fetch(url + '/version')).json()).etcdcluster);`;
  await expect.poll(() => docker('exec', name, 'node', '--eval', script), POLL).toBe(`${version}.0`);
}

describe.skipIf(lacks(ENGINE, ETCD))('the drop-in image', { timeout: 240_000 }, () => {
  let tag = '';

  beforeAll(async () => {
    tag = await image('drop-in');
  }, 600_000);

  test('serves as any user, has a shell, and logs the line that testcontainers waits for', async () => {
    const name = await serve('--user=4711:4711', tag);
    expect(await docker('logs', name)).toContain('"status":"SERVING"');
    const job = 'etcdctl snapshot save /tmp/s.db && etcdutl snapshot status /tmp/s.db && cat /proc/1/comm';
    expect(await docker('exec', name, '/bin/sh', '-c', job)).toMatch(/^etcd$/m);
  });

  test.each([
    ['/var/lib/etcd', 'default.etcd', 0],
    ['/bitnami/etcd', 'data', 1001],
  ])("serves etcd's volume at %s, and returns it", async (path, folder, user) => {
    const volume = `--volume=${await create('volume')}:${path}`;
    const dataDir = `${path}/${folder}`;
    await docker('run', '--rm', volume, tag, 'sh', '-c', `mkdir ${dataDir} && chown ${user} ${dataDir}`);
    const etcd = [volume, `--user=${user}`, await etcdImage(), 'etcd', `--data-dir=${dataDir}`];
    const before = await serve(...etcd);
    await etcdctl(before, 'put', 'a', '1');
    await docker('stop', before);

    await expect(docker('run', '--rm', volume, await image())).rejects.toThrow(`to ${dataDir} to serve`);
    await expect(docker('run', '--rm', volume, '--env=ETCD_DISASTER_RECOVERY=yes', tag)).rejects.toThrow(
      'disasterRecovery',
    );
    expect(await docker('run', '--rm', volume, tag, 'ls', dataDir)).toBe('member');

    const swapped = await serve(volume, tag);
    await etcdctl(swapped, 'put', 'b', '2');
    for (const version of ['3.6', '3.5']) if (version >= etcdSeries()) await downgrade(swapped, version);
    await docker('stop', swapped);
    await docker('run', '--rm', volume, `--user=${user}`, tag, 'quorate', 'to-etcd', dataDir);
    expect(await etcdctl(await serve(...etcd), 'get', 'a', 'c', '--print-value-only')).toBe('1\n2');
  });

  test("runs Bitnami's members with a password, their scripts, and one that has lost its volume", async () => {
    const network = `--network=${await create('network')}`;
    const hosts = ['a', 'b', 'c'];
    const password = '--env=ETCD_ROOT_PASSWORD=$a:b c';
    const cluster = (names: readonly string[], port: number): string =>
      `--env=ETCD_INITIAL_CLUSTER=${names.map((host) => `${host}=http://${host}:${port}`).join()}`;
    const member = (host: string): Promise<string> =>
      serve(
        network,
        `--network-alias=${host}`,
        '--read-only',
        '--volume=/bitnami/etcd',
        password,
        cluster(hosts, 2380),
        `--env=ETCD_NAME=${host}`,
        '--env=ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380',
        `--env=ETCD_INITIAL_ADVERTISE_PEER_URLS=http://${host}:2380`,
        tag,
      );
    const [a = '', b = ''] = await Promise.all(hosts.map(member));
    await expect(etcdctl(a, '--endpoints=b:2379', 'put', 'k', 'v')).rejects.toThrow('user name is empty');
    await etcdctl(a, '--user=root:$a:b c', 'put', 'k', 'v');
    await expect.poll(() => docker('exec', b, `${SCRIPTS}/healthcheck.sh`), POLL).toContain('is healthy');
    await docker('exec', b, `${SCRIPTS}/prestop.sh`);
    await docker('stop', b);
    expect(await etcdctl(await member('b'), '--user=root:$a:b c', 'get', 'k')).toBe('k\nv');

    const upgrade = (names: readonly string[]): Promise<string> =>
      docker(
        'run',
        '--rm',
        network,
        password,
        cluster(names, 2379),
        tag,
        `${SCRIPTS}/entrypoint.sh`,
        `${SCRIPTS}/preupgrade.sh`,
      );
    expect(await upgrade(hosts)).toContain('keeps its 3 members');
    await expect(upgrade(['a'])).rejects.toThrow('replicaCount is 1, but the cluster has 3 members');
  });
});
