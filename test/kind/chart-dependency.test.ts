/** The Helm chart below an application's chart with authentication, and its upgrade from the last release. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { AnonymousClient } from '../support/anonymous-client.ts';
import { ETCD, lacks, program } from '../support/needs.ts';
import { CHART, writeParentChart } from '../support/parent-chart.ts';
import { etcdToolPath } from '../support/real-etcd.ts';
import { PREVIOUS, releaseCommit, releasedTree } from '../support/released-quorate.ts';
import { Namespace, SMALL, startChartCluster } from './support/chart-cluster.ts';
import { apply, eventually, KIND, kubectl, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildImage } from './support/images.ts';
import { KindCluster } from './support/kind-cluster.ts';
import { SteadyWrites } from './support/steady-writes.ts';

const PODS = ['shop-etcd-0', 'shop-etcd-1', 'shop-etcd-2'];
const MEMBERS = '--selector=app.kubernetes.io/name=shop-etcd';
const PASSWORD = 'correct: horse $(battery)';
const WAIT = ['--wait', '--timeout=10m'];
const POLL = { timeout: 60_000, interval: 1000 };
const VALUES = {
  ...SMALL,
  enabled: true,
  auth: { secretName: 'root' },
  // As OpenShift's admission would set them.
  arbitraryUser: true,
  podSecurityContext: { runAsUser: 1000680000, fsGroup: 1000680000 },
  backup: { url: 'file:///backup/shop' },
  extraVolumes: [{ name: 'backup', persistentVolumeClaim: { claimName: 'backup' } }],
  extraVolumeMounts: [{ name: 'backup', mountPath: '/backup' }],
};

describe.skipIf(lacks(KIND, program('helm'), ETCD))('the Helm chart on Kind', { timeout: STEP_TIMEOUT_MS }, () => {
  let cluster: KindCluster;

  beforeAll(async () => {
    cluster = await startChartCluster();
  }, STEP_TIMEOUT_MS);

  afterAll(() => KindCluster.stop(), STEP_TIMEOUT_MS);

  describe('as a dependency with authentication, among restricted pods', () => {
    const app = new Namespace('restricted');
    const anonymous = new AnonymousClient(200);
    let parent: string;
    const upgrade = (etcd: object): Promise<string> =>
      app.helm(['upgrade', '--install', 'shop', parent, '--reuse-values', '--render-subchart-notes', ...WAIT], {
        etcd,
      });
    const helmTest = (): Promise<string> => app.helm(['test', 'shop', '--logs']);
    const setPassword = (password: string): Promise<string> =>
      apply(
        [{ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'root' }, stringData: { password } }],
        '-n',
        app.name,
      );
    const asRoot = async (...args: readonly string[]): Promise<string> => {
      const flags = [`--endpoints=${await app.endpointOf('shop-etcd')}`, '--user=root', `--password=${PASSWORD}`];
      return eventually(() => run(etcdToolPath('etcdctl'), [...flags, ...args]), 60_000);
    };

    async function expectOnlyRefusals(): Promise<void> {
      anonymous.refusedBy.clear();
      await expect.poll(() => [...anonymous.refusedBy].sort(), POLL).toEqual(PODS);
      expect(anonymous.served).toEqual([]);
      expect(await asRoot('get', 'anonymous')).toBe('');
    }

    beforeAll(async () => {
      parent = writeParentChart(mkdtempSync(join(tmpdir(), 'quorate-parent-')));
      await kubectl('create', 'namespace', app.name);
      await kubectl('label', 'namespace', app.name, 'pod-security.kubernetes.io/enforce=restricted');
      await setPassword(`${PASSWORD}\n`);
      const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
      await apply(
        [{ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'backup' }, spec }],
        '-n',
        app.name,
      );
      // The members find each other through the same addresses, so the client knows them before there is a quorum.
      const format = String.raw`-o=jsonpath={.metadata.name} {.status.podIP}{"\n"}`;
      const watch = spawn('kubectl', ['-n', app.name, 'get', 'pods', MEMBERS, '--watch', format]);
      createInterface(watch.stdout).on('line', (line) => {
        const [pod, address] = line.split(' ');
        if (pod && address) anonymous.poll(pod, `${address}:2379`);
      });
      return async () => {
        watch.kill();
        await anonymous.stop();
        rmSync(parent, { recursive: true });
        await kubectl('delete', 'namespace', app.name, '--wait=false');
      };
    }, STEP_TIMEOUT_MS);

    test('never serves an anonymous client, warns of the peer port, and passes helm test', async () => {
      expect(await upgrade(VALUES)).toContain('the peer port bypasses authentication');
      await asRoot('put', 'key', 'value');
      await expectOnlyRefusals();
      const report = await helmTest();
      expect(report).toContain('ok quorum');
      const logs = await app.kubectl('logs', MEMBERS, '--tail=-1');
      expect(logs).toContain('the peer port bypasses authentication');
      expect([report, logs, await app.kubectl('get', 'pods', '-o=json')].join()).not.toContain('horse');
    });

    test('survives a deleted volume, and keeps the password when the Secret changes', async () => {
      await setPassword('another');
      await app.replaceVolume('shop-etcd-1');
      expect(await asRoot('get', 'key', '--print-value-only')).toBe('value');
      await expectOnlyRefusals();
      await expect(helmTest()).rejects.toThrow('authentication failed');
      await setPassword(PASSWORD);
    });

    test('restores its backup', async () => {
      await upgrade({ stopped: true });
      await app.kubectl('wait', 'pod', MEMBERS, '--for=delete', '--timeout=5m');
      await upgrade({ restore: { token: 'a' } });
      await upgrade({ stopped: false, restore: { token: '' } });
      expect(await asRoot('get', 'key', '--print-value-only')).toBe('value');
      await expectOnlyRefusals();
    });
  });

  test.skipIf(lacks(releaseCommit(PREVIOUS)))(
    `an upgrade from ${PREVIOUS}, and its rollback, keep the members and lose no write`,
    async () => {
      const app = new Namespace('upgraded');
      const tree = await releasedTree(PREVIOUS);
      await cluster.loadImage(await buildImage('registry.example/quorate:released', 'quorate', tree));
      const install = ['install', 'store', join(tree, 'deploy/helm/quorate'), '--create-namespace', ...WAIT];
      await app.helm(install, { ...SMALL, image: { tag: 'released' } });
      const writes = new SteadyWrites(await app.endpointOf('store'), {});
      onTestFinished(() => writes.stop());
      const memberList = async (): Promise<string> => {
        const endpoint = `--endpoints=${await app.endpointOf('store')}`;
        return eventually(() => run(etcdToolPath('etcdctl'), [endpoint, 'member', 'list']), 60_000);
      };
      const members = await memberList();
      const unchosen = ['upgrade', 'store', CHART, '--reset-then-reuse-values', '--set=image.tag='];
      await expect(app.helm(unchosen)).rejects.toThrow('store has no authentication');
      const upgrade = [...unchosen, '--set=networkPolicy.clients=anyone'];
      await expect(app.helm([...upgrade, '--set=enabled=true'])).rejects.toThrow('rename store to store-quorate');
      for (const command of [upgrade, ['rollback', 'store']]) {
        await app.helm([...command, ...WAIT]);
        await app.kubectl('rollout', 'status', 'statefulset/store', '--timeout=10m');
        const images = await app.kubectl('get', 'pods', '-o=jsonpath={.items[*].spec.containers[0].image}');
        expect(images.split(' ').map((image) => image.endsWith(':released'))).toEqual(
          PODS.map(() => command !== upgrade),
        );
        const before = writes.acknowledged.length;
        await expect.poll(() => writes.acknowledged.length, POLL).toBeGreaterThan(before);
        expect(await memberList()).toBe(members);
      }
      await writes.stopWriting();
      console.log(`${writes.acknowledged.length} acknowledged puts, ${writes.failures.length} failed requests`);
      expect(await writes.missing('put/')).toEqual([]);
    },
  );
});
