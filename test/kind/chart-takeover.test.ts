/** The steps of docs/bitnami.md take over real etcd 3.5 from an imitation of Bitnami's chart, and give it back. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { imageOfPrograms } from '../docker/support/etcd-image.ts';
import { findProgram } from '../support/find-program.ts';
import { readSteps } from '../support/migration-guide.ts';
import { etcdSince, lacks, program } from '../support/needs.ts';
import { writeParentChart } from '../support/parent-chart.ts';
import { etcdBinDir, etcd35BinDir } from '../support/real-etcd.ts';
import { tempDir } from '../support/temp-dir.ts';
import { Namespace, SMALL, startChartCluster } from './support/chart-cluster.ts';
import { apply, eventually, KIND, kubectl, REPO, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { KindCluster } from './support/kind-cluster.ts';

const STEPS = readSteps('bitnami.md', 'helm.md');
const CHARTS = join(import.meta.dirname, 'charts');
const EXAMPLE = parse(readFileSync(join(REPO, 'deploy/helm/from-bitnami.yaml'), 'utf8')) as { etcd: object };
const WITHOUT_DATA = /cannot join the cluster yet|names no other member/;
/** gRPC waits up to two minutes between two connection attempts. */
const POLL = { timeout: 240_000, interval: 2000 };

const keysIn = (text: string): string[] => text.match(/^put\/\d+$/gm) ?? [];

async function etcd35Image(): Promise<string> {
  const dir = await etcd35BinDir();
  const version = /3\.5\.\d+/.exec(await run(join(dir, 'etcd'), ['--version']))![0];
  const tools = ['bash', 'grep', 'rm', 'sleep'].map((name) => findProgram(name)!);
  return imageOfPrograms(`quorate-test-etcd-shell:${version}`, [join(dir, 'etcd'), join(dir, 'etcdctl'), ...tools]);
}

describe.skipIf(lacks(KIND, program('helm'), etcdSince('3.6')))('a takeover', { timeout: STEP_TIMEOUT_MS }, () => {
  const dir = tempDir('quorate-takeover-', afterAll);

  beforeAll(async () => {
    writeParentChart(join(dir, 'shop'));
    writeParentChart(join(dir, 'shop-bitnami'), join(CHARTS, 'etcd'));
    const cluster = await startChartCluster();
    await cluster.loadImage(await etcd35Image(), 'registry.example/etcd:3.5');
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    await KindCluster.stop();
  }, STEP_TIMEOUT_MS);

  describe.each([1, 3])('of %i members', (members) => {
    const app = new Namespace(`members-${members}`);
    const pods = Array.from({ length: members }, (_, at) => `shop-etcd-${at}`);
    const valuesWith = (more: object): object => ({
      etcd: { ...EXAMPLE.etcd, resources: SMALL.resources, members, ...more },
    });
    let connection: readonly string[];
    let original: unknown;

    const shell = (code: string): Promise<string> =>
      run('env', ['-C', dir, `PATH=${etcdBinDir()}:${process.env['PATH']}`, ...connection, 'bash', '-euc', code]);
    const etcdctl = (args: string): Promise<string> => eventually(() => shell(`etcdctl ${args}`), 60_000);
    const loggedKeys = async (container: string): Promise<string[]> =>
      keysIn(await app.kubectl('logs', 'client', '-c', container));

    /** `flags` are appended to the step's last command. */
    function follow(step: string, values: object = {}, flags = ''): Promise<string> {
      writeFileSync(join(dir, 'values.yaml'), JSON.stringify(valuesWith(values)));
      return shell(`${STEPS.get(step)!.replaceAll('my-app', app.name)} ${flags}`);
    }

    /** Without the client URLs, to which Bitnami adds the Service's. */
    const memberList = (): Promise<string> => etcdctl('member list | cut -d, -f1-4 | grep started');

    async function lastingState(): Promise<unknown> {
      const { kvs } = JSON.parse(await etcdctl('get leased -w json')) as { kvs: unknown };
      const more = ['get leased --rev=2', 'lease list', 'user list', 'role get app', 'auth status'].map(etcdctl);
      return [kvs, await memberList(), ...(await Promise.all(more))];
    }

    async function expectServedBy(version: RegExp): Promise<void> {
      const earlier = (await loggedKeys('writer')).length;
      await expect.poll(async () => (await loggedKeys('writer')).length, POLL).toBeGreaterThan(earlier + 2);
      const acknowledged = await loggedKeys('writer');
      const stored = keysIn(await etcdctl('get put/ --prefix --keys-only --sort-by=MODIFY'));
      expect(acknowledged.filter((key) => !stored.includes(key))).toEqual([]);
      await expect.poll(async () => (await loggedKeys('watcher')).slice(0, stored.length), POLL).toEqual(stored);
      expect(await lastingState()).toEqual(original);
      expect(/"version":"(.*?)"/.exec(await etcdctl('endpoint status -w json'))?.[1]).toMatch(version);
      console.log(`${acknowledged.length} acknowledged puts are stored, and were watched once and in order`);
    }

    beforeAll(async () => {
      const install = ['install', 'shop', join(dir, 'shop-bitnami'), '--create-namespace', '--wait', '--timeout=10m'];
      await app.helm(install, { etcd: { enabled: true, replicaCount: members } });
      const password = atob(await app.kubectl('get', 'secret/shop-etcd', '-o=jsonpath={.data.etcd-root-password}'));
      const endpoint = await app.endpointOf('shop-etcd');
      connection = [`ETCDCTL_ENDPOINTS=${endpoint}`, `ETCDCTL_USER=root:${password}`, 'ETCDCTL_DIAL_TIMEOUT=30s'];
      await etcdctl('auth status | grep true');
      await shell(`
        etcdctl role add app
        etcdctl role grant-permission app readwrite put/ --prefix
        etcdctl user add app:secret
        etcdctl user grant-role app app
        etcdctl put leased first
        etcdctl put leased second --lease=$(etcdctl lease grant 7200 | cut -d' ' -f2)`);
      await app.kubectl('apply', '-f', join(CHARTS, 'client.yaml'));
      await app.whenReady('client');
    }, STEP_TIMEOUT_MS);

    afterAll(() => kubectl('delete', 'namespace', app.name, '--wait=false'), STEP_TIMEOUT_MS);

    test("is refused while etcd's StatefulSet exists", async () => {
      await expect(app.helm(['upgrade', 'shop', join(dir, 'shop')], valuesWith({}))).rejects.toThrow(
        'from another chart',
      );
    });

    test('is prepared by a rollout, in which the hook replaces the members of a cluster', async () => {
      const before = await memberList();
      const output = await follow('prepare');
      expect(output).toContain('whenDeleted: Retain');
      expect(output).not.toContain('preStop');
      expect(output.match(/, started, /g)).toHaveLength(members);
      expect((await memberList()) === before).toBe(members === 1);
      original = await lastingState();
      await expectServedBy(/^3\.5\./);
    });

    test('leaves etcd running if the values are invalid', async () => {
      await expect(follow('take-over', { replicaCount: 5 })).rejects.toThrow('replicaCount has no effect');
      expect(await app.kubectl('get', 'statefulset/shop-etcd', '-o=jsonpath={.status.replicas}')).toBe(String(members));
    });

    test('starts no empty store with a missing claim or a wrong path', async () => {
      const misnamed = { fullnameOverride: 'other', peerServiceName: 'other-headless' };
      await expect(follow('take-over', misnamed)).rejects.toThrow('claim data-other-0 does not exist');
      // Without `lookup`, the StatefulSet creates empty claims.
      const manifests = await app.helm(
        ['template', 'unchecked', join(dir, 'shop'), '--skip-tests'],
        valuesWith(misnamed),
      );
      await apply(manifests, '-n', app.name);
      for (const at of pods.keys()) await app.whenLogged(`other-${at}`, WITHOUT_DATA);
      await app.kubectl('delete', 'statefulset/other');

      await follow('take-over', { persistence: { dataDir: 'wrong' } }, '--wait=false');
      for (const pod of pods) await app.whenLogged(pod, WITHOUT_DATA);
      expect(await app.kubectl('get', 'statefulset/shop-etcd', '-o=jsonpath={.status.availableReplicas}')).toBe('0');
    });

    test('keeps the data, the members and the client', async () => {
      await follow('take-over');
      await expectServedBy(/^3\.7\./);
      await app.helm(['test', 'shop', '--logs']);
      // Older images of Bitnami need this file after the way back.
      await app.kubectl(
        'exec',
        'shop-etcd-0',
        '--',
        'node',
        '--eval',
        "fs.statSync('/var/lib/quorate/data/member_id')",
      );
    });

    test('continues without existingCluster, and a member of a cluster survives a deleted volume', async () => {
      await app.helm(['upgrade', 'shop', join(dir, 'shop'), '--wait'], valuesWith({ existingCluster: false }));
      await app.kubectl('rollout', 'status', 'statefulset/shop-etcd');
      if (members > 1) await app.replaceVolume('shop-etcd-1');
      await expectServedBy(/^3\.7\./);
    });

    test('can be given back', async () => {
      await follow('give-back');
      await expectServedBy(/^3\.5\./);
    });
  });
});
