/** The container image: its contents, how it runs, and its use in place of etcd's image. */
import { randomUUID } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { GenericContainer, type StartedTestContainer, Wait } from 'testcontainers';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensurePki } from '../../scripts/kind/pki.ts';
import { expectCompleteSbom } from '../package/sbom.ts';
import { http } from '../support/http.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { RawClient } from '../support/raw-client.ts';
import { startEtcd } from '../support/real-etcd.ts';
import { tempDir } from '../support/temp-dir.ts';
import { text } from '../support/values.ts';
import { docker, image, inspect, ENGINE } from './support/engine.ts';

const SIZE_MAX_MB = 195;
const HEALTHY_MS = 60_000;

describe.skipIf(lacks(ENGINE))('the container image', { timeout: 120_000 }, () => {
  let tag = '';

  beforeAll(async () => {
    tag = await image();
  }, 600_000);

  const version = (...entrypoint: string[]): Promise<string> => docker('run', '--rm', ...entrypoint, tag, '--version');

  test('prints the same --version output as `quorate` and as `etcd`', async () => {
    const manifest = JSON.parse(await readFile(join(import.meta.dirname, '../../package.json'), 'utf8')) as {
      version: string;
    };
    const output = await version();
    expect(output).toMatch(/^etcd Version: 3\.7\.\d+\n/);
    expect(output).toContain(`quorate Version: ${manifest.version}\n`);
    expect(await version('--entrypoint', 'etcd')).toBe(output);
    expect(await version('--entrypoint', '/usr/local/bin/etcd')).toBe(output);
  });

  test('is small and has neither a shell nor a package manager', async () => {
    expect(Number(await inspect(tag, '{{.Size}}')) / 1e6).toBeLessThan(SIZE_MAX_MB);
    for (const program of ['sh', '/bin/sh', 'npm', 'apt-get']) {
      await expect(docker('run', '--rm', '--entrypoint', program, tag, '--version')).rejects.toThrow(
        /executable file not found|no such file/,
      );
    }
  });

  describe('run without arguments', () => {
    let container: StartedTestContainer;
    let url = '';

    beforeAll(async () => {
      container = await new GenericContainer(tag)
        .withExposedPorts(2379, 2381)
        .withWaitStrategy(Wait.forHttp('/readyz', 2381))
        .start();
      url = `http://${container.getHost()}:${container.getMappedPort(2379)}`;
    }, 120_000);

    afterAll(async () => {
      await docker('rm', '--force', '--volumes', container.getId());
    });

    test('serves clients, health and metrics', async () => {
      const client = new RawClient(url.slice('http://'.length));
      await client.put({ key: 'greeting', value: 'hello' });
      expect(text((await client.range({ key: 'greeting' })).kvs[0]?.value ?? new Uint8Array())).toBe('hello');
      client.close();
      const apart = `http://${container.getHost()}:${container.getMappedPort(2381)}`;
      expect((await http(`${apart}/livez`)).body.trim()).toBe('ok');
      expect((await http(`${apart}/health?serializable=true`)).body).toContain('"health":"true"');
      expect((await http(`${apart}/metrics`)).body).toContain('etcd_server_has_leader 1');
      expect((await http(`${url}/version`)).body).toMatch(/"etcdserver":"3\.7\.\d+"/);
    });

    test('runs as an unprivileged user, with its data in the volume', async () => {
      const id = container.getId();
      expect(await inspect(id, '{{.Config.User}}')).toBe('65532:65532');
      expect(await inspect(id, '{{range .Mounts}}{{.Type}} {{.Destination}}{{end}}')).toBe('volume /var/lib/quorate');
      const status = await docker('exec', id, 'node', '-p', 'fs.statSync("/var/lib/quorate/default.etcd/member").uid');
      expect(status).toBe('65532');
    });

    test('has an SBOM and the licences of all that it contains, and package records for scanners', async () => {
      const id = container.getId();
      const dir = tempDir('quorate-sbom-');
      await docker('cp', `${id}:/usr/local/lib/quorate/.`, dir);
      const versions = new Map(expectCompleteSbom(dir).map((each) => [each.name, each.version]));
      const print = (expression: string): Promise<string> => docker('exec', id, 'node', '-p', expression);
      const read = (path: string): Promise<string> => print(`fs.readFileSync('${path}', 'utf8')`);
      expect(versions.get('node')).toBe(await print('process.versions.node'));
      expect(versions.get('libc6')).toContain(await print('process.report.getReport().header.glibcVersionRuntime'));
      for (const name of ['libc6', 'libstdc++6', 'libgcc-s1', 'coreutils']) {
        expect(await read(`/var/lib/dpkg/status.d/${name}`)).toContain(`Version: ${versions.get(name)}\n`);
        expect(await read(`/usr/share/doc/${name}/copyright`)).toContain('Free Software Foundation');
      }
      expect(await readFile(join(dir, 'LICENSE'), 'utf8')).toContain('Apache License');
    });

    test('passes its own Docker HEALTHCHECK', async () => {
      const id = container.getId();
      expect(await docker('exec', id, 'quorate', 'health', '--of-process', '1')).toBe('ok');
      await expect
        .poll(() => inspect(id, '{{.State.Health.Status}}'), { timeout: HEALTHY_MS, interval: 500 })
        .toBe('healthy');
      await expect(docker('exec', id, 'quorate', 'health', '--url', 'http://127.0.0.1:1')).rejects.toThrow(
        'ECONNREFUSED',
      );
    });

    test('shuts down on SIGTERM with exit code 0', async () => {
      const id = container.getId();
      await docker('stop', '--time', '20', id);
      expect(await inspect(id, '{{.State.ExitCode}}')).toBe('0');
      expect(await docker('logs', '--tail', '20', id)).toContain('received signal; shutting down');
    });
  });

  test('serves the dashboard with --enable-ui', async () => {
    const name = `quorate-ui-${randomUUID()}`;
    try {
      await docker('run', '--detach', '--name', name, tag, '--enable-ui');
      const page = ['exec', name, 'quorate', 'health', '--url', 'http://127.0.0.1:2379/ui/'];
      await expect.poll(() => docker(...page), { timeout: 60_000, interval: 500 }).toContain('<html');
    } finally {
      await docker('rm', '--force', '--volumes', name);
    }
  });

  describe.skipIf(lacks(ETCD))("in place of kubeadm's etcd", () => {
    const name = `quorate-kubeadm-${randomUUID()}`;
    const dir = tempDir('kubeadm-', afterAll);

    beforeAll(async () => {
      await ensurePki({ ...PKI_PLAN, dir: join(dir, 'pki') });
    });

    afterAll(async () => {
      await docker('rm', '--force', name);
    });

    /** Starts the container as the kubelet would from kubeadm's manifest. */
    async function start(): Promise<void> {
      const pki = join(dir, 'pki', 'node-etcd-1');
      const volumes = ['--volume', `${dir}/data:/var/lib/etcd`, '--volume', `${pki}:/etc/kubernetes/pki/etcd:ro`];
      const flags = ['--detach', '--name', name, ...volumes, '--entrypoint', 'etcd'];
      await docker('run', ...flags, await image('kubeadm'), ...KUBEADM_FLAGS);
      const ready = ['exec', name, 'quorate', 'health', '--url', 'http://127.0.0.1:2381/readyz'];
      await expect.poll(() => docker(...ready), { timeout: 60_000, interval: 500 }).toBe('ok');
    }

    /** Reads a key, with or without a client certificate. */
    const get = (key: string, withCertificate = true): Promise<string> => {
      const program = `
        const file = (name) => require('node:fs').readFileSync('/etc/kubernetes/pki/etcd/' + name);
        const options = { method: 'POST', ca: file('ca.crt') };
        if (${withCertificate}) Object.assign(options, { cert: file('peer.crt'), key: file('peer.key') });
        const request = require('node:https').request('https://127.0.0.1:2379/v3/kv/range', options, (response) => {
          response.on('data', (body) => console.log(atob(JSON.parse(body).kvs[0].value)));
        });
        request.end(JSON.stringify({ key: btoa(${JSON.stringify(key)}) }));`;
      return docker('exec', name, 'node', '--eval', program);
    };

    test("runs with the static pod's command line, on a data directory owned by root", async () => {
      await start();
      expect(await docker('exec', name, 'quorate', 'health', '--url', 'http://127.0.0.1:2381/livez')).toBe('ok');
      expect(await docker('exec', name, 'quorate', 'health', '--of-process', '1')).toBe('ok');
      await docker('rm', '--force', name);
    });

    test.each(['etcdctl', 'etcdutl'])(
      "the kubeadm variant includes etcd's %s, while its `etcd` command is quorate",
      async (tool) => {
        const kubeadm = await image('kubeadm');
        expect(await docker('run', '--rm', '--entrypoint', tool, kubeadm, 'version')).toContain(`${tool} version: 3.`);
        expect(await docker('run', '--rm', '--entrypoint', 'etcd', kubeadm, '--version')).toContain('quorate Version');
      },
    );

    test('migrates the data directory of the previous etcd, and serves its data only to clients with a certificate', async () => {
      await rm(join(dir, 'data'), { recursive: true });
      const etcd = await startEtcd({ name: 'node-1', dataDir: join(dir, 'data') });
      const client = new RawClient(etcd.endpoint);
      await client.put({ key: '/registry/namespaces/default', value: 'kept' });
      client.close();
      etcd.signal('SIGTERM');
      await etcd.exited();
      await start();
      expect(await get('/registry/namespaces/default')).toBe('kept');
      await expect(get('/registry/namespaces/default', false)).rejects.toThrow(
        /certificate required|ECONNRESET|hang up/,
      );
    });
  });
});

/** The certificate plan for the single member. */
const PKI_PLAN = { name: 'node', size: 1, tls: true, network: '', image: '' };

const PKI = '/etc/kubernetes/pki/etcd';

/** As kubeadm 1.36 writes them. */
const KUBEADM_FLAGS = [
  '--advertise-client-urls=https://127.0.0.1:2379',
  `--cert-file=${PKI}/server.crt`,
  '--client-cert-auth=true',
  '--data-dir=/var/lib/etcd',
  '--feature-gates=InitialCorruptCheck=true',
  '--initial-advertise-peer-urls=https://127.0.0.1:2380',
  '--initial-cluster=node-1=https://127.0.0.1:2380',
  `--key-file=${PKI}/server.key`,
  '--listen-client-urls=https://127.0.0.1:2379',
  '--listen-metrics-urls=http://127.0.0.1:2381',
  '--listen-peer-urls=https://127.0.0.1:2380',
  '--name=node-1',
  `--peer-cert-file=${PKI}/peer.crt`,
  '--peer-client-cert-auth=true',
  `--peer-key-file=${PKI}/peer.key`,
  `--peer-trusted-ca-file=${PKI}/ca.crt`,
  '--snapshot-count=10000',
  `--trusted-ca-file=${PKI}/ca.crt`,
  '--watch-progress-notify-interval=5s',
];
