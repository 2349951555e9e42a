/** What the chart does with the objects of an installed release: Helm on a real control plane with simulated nodes. */
import { execFile } from 'node:child_process';
import { mkdtempDisposableSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { findBinaries, missingIn } from './compliance/control-plane/binaries.ts';
import { ControlPlane } from './compliance/control-plane/control-plane.ts';
import { lacks, program } from '../support/needs.ts';
import { CHART, writeParentChart } from '../support/parent-chart.ts';
import { releaseCommit, releasedChart, releasedTree } from '../support/released-quorate.ts';

const WITHOUT_VOLUME = '--set=members=1,persistence.enabled=false,backup.url=file:///backup';
const OPEN = '--set=networkPolicy.clients=anyone';
const POLL = { timeout: 30_000, interval: 1000 };

const binaries = findBinaries();

describe.skipIf(
  lacks(program('helm'), () =>
    binaries === undefined ? 'needs a control plane in KUBEBUILDER_ASSETS' : missingIn(binaries),
  ),
)('the installed chart', () => {
  let plane: ControlPlane;

  async function run(program: string, args: readonly string[], input = ''): Promise<string> {
    const running = promisify(execFile)(program, [`--kubeconfig=${plane.launcher.kubeconfig}`, ...args]);
    running.child.stdin?.on('error', () => {}).end(input);
    return (await running).stdout;
  }
  const kubectlPath = join(process.env['KUBEBUILDER_ASSETS'] ?? '', 'kubectl');
  const kubectl = (...args: string[]): Promise<string> => run(kubectlPath, args);
  const helm = (...args: string[]): Promise<string> => run('helm', args.includes(CHART) ? [...args, OPEN] : args);

  beforeAll(async () => {
    const intervals = { eventTtlSeconds: 3600, compactionSeconds: 300 };
    plane = await ControlPlane.start({ store: 'quorate', members: 1, binaries: binaries!, ...intervals });
  });

  afterAll(() => plane?.stop());

  test('compacts early in a new cluster, and an upgrade keeps the choice of an installed one', async () => {
    const isOn = async (command: string, ...flags: string[]): Promise<boolean> => {
      await helm(command, 'early', CHART, ...flags);
      return (await helm('get', 'manifest', 'early')).includes('--early-compaction');
    };
    expect(await isOn('install')).toBe(true);
    expect(await isOn('upgrade', '--reset-values')).toBe(true);
    expect(await isOn('upgrade', '--set=earlyCompaction=false')).toBe(false);
    expect(await isOn('upgrade', '--reset-values')).toBe(false);
  });

  test('refuses a reinstall with another member count or TLS setting, but only once the earlier members have run', async () => {
    const install = (values: string): Promise<string> => helm('install', 'kept', CHART, `--set=${values}`);
    await install('members=5');
    await helm('uninstall', 'kept');
    // No member has run, so the values may still change.
    await install('members=3');
    await kubectl('patch', 'configmap/kept-bootstrap', '-p', '{"data":{"kept-0":"a","kept-1":"a","kept-2":"a"}}');
    await helm('uninstall', 'kept');
    await expect(install('members=1')).rejects.toThrow('members=1: kept has 3');
    await expect(install('tls.secretName=tls')).rejects.toThrow('cannot turn TLS on or off');
    // An earlier chart left no annotations.
    await kubectl('annotate', 'configmap/kept-bootstrap', 'quorate/members-', 'quorate/scheme-');
    await expect(install('members=5')).rejects.toThrow('members=5: kept has 3');
    await install('members=3');
  });

  test('refuses a rename, also after an uninstall, but takes the new values under the old name', async () => {
    const upgrade = (values: string): Promise<string> =>
      helm('upgrade', '--install', 'named', CHART, `--set=${values}`);
    await upgrade('members=3');
    for (const values of ['enabled=true', 'nameOverride=other', 'fullnameOverride=other'])
      await expect(upgrade(values)).rejects.toThrow('fullnameOverride=named');
    await expect(upgrade('peerServiceName=other')).rejects.toThrow("the members' URLs name named-peers");
    await expect(upgrade('tls.peer.mode=auto')).rejects.toThrow('cannot turn TLS on or off');
    await expect(upgrade('stopped=true,toEtcd=true')).rejects.toThrow('toEtcd: members still run');
    await upgrade('enabled=true,fullnameOverride=named,global.storageClass=fast');
    await kubectl('patch', 'configmap/named-bootstrap', '-p', '{"data":{"named-0":"a"}}');
    await helm('uninstall', 'named');
    await expect(upgrade('enabled=true')).rejects.toThrow('fullnameOverride=named');
    await kubectl('delete', 'configmap/named-bootstrap');
    await upgrade('enabled=true');
  });

  test('lets a parent add a named second store, but not change a name or an alias', async () => {
    const parent = writeParentChart(mkdtempSync(join(tmpdir(), 'quorate-parent-')), CHART, ['one', 'two']);
    onTestFinished(() => rmSync(parent, { recursive: true }));
    const upgrade = (values: string): Promise<string> =>
      helm('upgrade', '--install', 'shop', parent, '--reuse-values', `--set=${values}`);
    await upgrade(
      'one.enabled=true,two.enabled=false,one.networkPolicy.clients=anyone,two.networkPolicy.clients=anyone',
    );
    await expect(upgrade('one.enabled=false,two.enabled=true')).rejects.toThrow('rename shop-one to shop-two');
    await upgrade('two.enabled=true,two.fullnameOverride=shop-two');
    await expect(upgrade('two.fullnameOverride=shop-three')).rejects.toThrow('rename shop-two to shop-three');
  });

  test("needs strictSelectors beside another store's pod, and refuses it while a member lacks the label", async () => {
    const upgrade = (isStrict: boolean): Promise<string> =>
      helm('upgrade', '--install', 'etcd', CHART, `--set=members=1,strictSelectors=${isStrict}`);
    await expect.poll(() => kubectl('get', 'serviceaccount/default'), POLL).toContain('default');
    await kubectl('run', 'gateway-etcd-0', '--image=etcd', '--labels=app.kubernetes.io/name=etcd');
    await expect(upgrade(false)).rejects.toThrow('Pod gateway-etcd-0 also has the label');
    await upgrade(true);
    await expect.poll(() => kubectl('get', 'pods', '-l=quorate/store=etcd', '-o=name'), POLL).toBe('pod/etcd-0\n');
    await upgrade(true);
    await kubectl('label', 'pod/etcd-0', 'quorate/store-');
    await expect(upgrade(true)).rejects.toThrow('would lose pod etcd-0');
    await upgrade(false);
    await helm('install', 'beside', CHART);
  });

  test('without a volume, helm rollback replaces a pod that an upgrade left unschedulable', async () => {
    const pod = (): Promise<string> => kubectl('get', 'pod/small-0', '-o=jsonpath={.status.phase}{.spec.nodeSelector}');
    await helm('install', 'small', CHART, WITHOUT_VOLUME);
    await expect.poll(pod, POLL).toBe('Running');
    await helm('upgrade', 'small', CHART, '--reuse-values', '--set=nodeSelector.disk=none');
    await expect.poll(pod, POLL).toBe('Pending{"disk":"none"}');
    await helm('rollback', 'small');
    await expect.poll(pod, POLL).toBe('Running');
  });

  async function storageOf(name: string): Promise<unknown[]> {
    const text = await kubectl('get', `statefulset/${name}`, '-o=yaml');
    return [/ storage: (\S+)/, /--quota-backend-bytes=(\d+)/].map((pattern) => pattern.exec(text)?.[1]);
  }

  test("a new release's volume holds its quota, also after an upgrade", async () => {
    await helm('install', 'new', CHART);
    await helm('upgrade', 'new', CHART);
    expect(await storageOf('new')).toEqual(['26Gi', '8589934592']);
  });

  test('the runbook enlarges the claims and their template, and keeps the pods', { timeout: 300_000 }, async () => {
    const create = (object: object): Promise<string> => run(kubectlPath, ['create', '-f', '-'], JSON.stringify(object));
    const get = (kind: string, field: string): Promise<string> =>
      kubectl('get', '-n=my-app', kind, `-o=jsonpath={.items[*]${field}}`);
    const storageClass = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata: { name: 'growing' } };
    await create({ ...storageClass, provisioner: 'example.com/none', allowVolumeExpansion: true });
    for (const name of ['a', 'b', 'c']) {
      const spec = { storageClassName: 'growing', capacity: { storage: '26Gi' }, accessModes: ['ReadWriteOnce'] };
      await create({
        apiVersion: 'v1',
        kind: 'PersistentVolume',
        metadata: { name },
        spec: { ...spec, hostPath: { path: `/${name}` } },
      });
    }
    await helm(
      'install',
      'quorate',
      CHART,
      '-n=my-app',
      '--create-namespace',
      '--set=persistence.storageClass=growing',
    );
    await expect.poll(() => get('pvc', '.status.phase'), { interval: 2000 }).toBe('Bound Bound Bound');
    await expect.poll(() => get('pods', '.metadata.name'), POLL).toBe('quorate-0 quorate-1 quorate-2');
    const pods = await get('pods', '.metadata.uid');

    const cwd = join(CHART, '../../..');
    const commands = /## Enlarging a volume[^]*?```sh([^`]+)/.exec(
      readFileSync(join(cwd, 'docs/helm.md'), 'utf8'),
    )![1]!;
    const env = {
      ...process.env,
      KUBECONFIG: plane.launcher.kubeconfig,
      PATH: `${join(kubectlPath, '..')}:${process.env['PATH']}`,
    };
    await promisify(execFile)('bash', ['-ec', commands], { cwd, env });
    expect(await get('pvc', '.spec.resources.requests.storage')).toBe('50Gi 50Gi 50Gi');
    expect(await get('statefulsets', '.spec.volumeClaimTemplates[0].spec.resources.requests.storage')).toBe('50Gi');
    await expect.poll(() => get('statefulsets', '.status.updatedReplicas'), POLL).toBe('3');
    expect(await get('pods', '.metadata.uid')).toBe(pods);
  });

  test.skipIf(lacks(releaseCommit('0.4.0')))('an upgrade from 0.4.0 keeps the volume size and the quota', async () => {
    using dir = mkdtempDisposableSync(join(tmpdir(), 'released-chart-'));
    await helm('install', 'earlier', await releasedChart('0.4.0', dir.path));
    // The changelog's step for pods without the label quorate/store.
    const loose = '--set=strictSelectors=false';
    for (const flag of ['--reuse-values', '--reset-values']) {
      await helm('upgrade', 'earlier', CHART, flag, loose);
      expect(await storageOf('earlier')).toEqual(['20Gi', '8589934592']);
    }
    const manifests = await helm('template', 'earlier', CHART, '--kube-version=1.34.0', loose);
    await run(kubectlPath, ['apply', '--server-side', '--field-manager=helm', '-f', '-'], manifests);
    expect(await storageOf('earlier')).toEqual(['20Gi', '8589934592']);
  });

  test.skipIf(lacks(releaseCommit('0.7.0')))(
    'an upgrade from 0.7.0 asks who may connect, and the Services keep its pods',
    async () => {
      await helm('install', 'last', join(await releasedTree('0.7.0'), 'deploy/helm/quorate'), '--set=members=1');
      await expect.poll(() => kubectl('get', 'pods', '-l=quorate/store=last', '-o=name'), POLL).toBe('pod/last-0\n');
      for (const flag of ['--reuse-values', '--reset-then-reuse-values'])
        await expect(run('helm', ['upgrade', 'last', CHART, flag])).rejects.toThrow('networkPolicy.clients=anyone');
      await helm('upgrade', 'last', CHART, '--reset-then-reuse-values');
      for (const service of ['last', 'last-peers']) {
        const selector = await kubectl('get', 'service', service, '-o=jsonpath={.spec.selector}');
        const labels = Object.entries(JSON.parse(selector) as Record<string, string>).map((pair) => pair.join('='));
        expect(labels).toContain('quorate/store=last');
        await expect.poll(() => kubectl('get', 'pods', `-l=${labels.join()}`, '-o=name'), POLL).toBe('pod/last-0\n');
      }
    },
  );

  test('keeps the immutable pod management policy of an existing StatefulSet', async () => {
    const manifests = await helm('template', 'old', CHART, WITHOUT_VOLUME, '--kube-version=1.34.0');
    await run(kubectlPath, ['apply', '--server-side', '--field-manager=helm', '-f', '-'], manifests);
    await helm('install', 'old', CHART, WITHOUT_VOLUME, '--take-ownership');
    expect(await kubectl('get', 'statefulset/old', '-o=jsonpath={.spec.podManagementPolicy}')).toBe('OrderedReady');
  });
});
