/** What the Helm chart renders. test/kind/chart.test.ts installs it. */
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { whyNotAllowed } from '#adapters/platform/tls/certificate-rules.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { lacks, program } from '../../support/needs.ts';
import { grafanaDashboard } from '../../../scripts/grafana-dashboard.ts';
import { promqlUse } from '../../support/promql.ts';
import { tempDir } from '../../support/temp-dir.ts';

const REPO = join(import.meta.dirname, '../../..');
const CHART = join(REPO, 'deploy/helm/quorate');

interface Pod {
  readonly containers: readonly { args: string[]; volumeMounts: { name: string; mountPath: string }[] }[];
  readonly initContainers?: readonly { command: string[]; workingDir: string; volumeMounts: object[] }[];
  readonly volumes?: readonly { name: string }[];
}

interface Resource {
  readonly kind: string;
  readonly metadata: { name: string; labels: Record<string, string> };
  readonly spec: {
    readonly replicas: number;
    readonly selector: { matchLabels: Record<string, string> };
    readonly template: { spec: Pod };
    readonly groups: readonly { rules: { expr: string }[] }[];
  };
}

function render(values: object): Resource[] {
  const args = ['template', 'store', CHART, '--namespace=shop', '--kube-version=1.34.0', '--values=-'];
  const input = JSON.stringify({ networkPolicy: { clients: 'namespace' }, ...values });
  const { status, stdout, stderr } = spawnSync('helm', args, { input, encoding: 'utf8' });
  if (status !== 0) throw new Error(stderr);
  return parseAllDocuments(stdout).map((document) => document.toJS() as Resource);
}

const ofKind = (resources: readonly Resource[], kind: string) => resources.filter((each) => each.kind === kind);

const podOf = (values: object): Pod => ofKind(render(values), 'StatefulSet')[0]!.spec.template.spec;

function serverConfig(pod: Pod | undefined) {
  const args = (pod?.containers[0]?.args ?? []).map((arg) =>
    arg.replaceAll('$(POD_NAME)', 'store-0').replaceAll('$(NAMESPACE)', 'shop'),
  );
  const command = parseCommandLine(args, {}, () => '');
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  expect(command.warnings).toEqual([]);
  return command.config;
}

describe.skipIf(lacks(program('helm')))('the chart', () => {
  test('generates the manifests in deploy/kubernetes', () => {
    const { status, stderr } = spawnSync(process.execPath, [join(REPO, 'scripts/gen-manifests.ts'), '--check']);
    expect({ status, stderr: String(stderr) }).toEqual({ status: 0, stderr: '' });
  });

  test.each([
    ['quorate-tmp', []],
    ['own', [{ name: 'own', mountPath: '/tmp' }]],
  ])('mounts only the volume %s at /tmp', (name, extraVolumeMounts) => {
    const [set] = ofKind(render({ extraVolumeMounts }), 'StatefulSet');
    const mounts = set?.spec.template.spec.containers[0]?.volumeMounts;
    expect(mounts?.filter(({ mountPath }) => mountPath === '/tmp')).toMatchObject([{ name }]);
  });

  test.each([1, 3, 5])('renders valid server flags for %i members with TLS and a backup', (members) => {
    const backup = { url: 's3://bucket/a: b #c', keySecret: 'key' };
    const resources = render({ members, tls: { secretName: 'tls' }, backup });
    const [set] = ofKind(resources, 'StatefulSet');
    const pod = set?.spec.template.spec;
    const config = serverConfig(pod);
    expect(set?.spec.replicas).toBe(members);
    expect(config.initialCluster.map(({ peerURLs }) => peerURLs)).toEqual(
      Array.from({ length: members }, (_, at) => [`https://store-${at}.store-peers.shop.svc:2380`]),
    );
    expect(config).toMatchObject({
      quotaBytes: 8 * 2 ** 30,
      bootstrapConfigMap: ofKind(resources, 'ConfigMap')[0]?.metadata.name,
      clientTls: { requiresCertificate: true },
      peerTls: { requiresCertificate: true },
      backup: { to: backup.url },
    });
    expect(config.restoreFrom?.url).toBe(members === 1 ? backup.url : undefined);
    expect(ofKind(resources, 'PodDisruptionBudget')).toHaveLength(members === 1 ? 0 : 1);
    const mounts = pod?.containers[0]?.volumeMounts.map(({ name }) => name);
    expect(mounts).toEqual(['data', ...(pod?.volumes ?? []).map(({ name }) => name)]);
  });

  test("admits the members' certificate to the peer port, and not an application's from the same CA", async () => {
    const folder = new CertificateFolder();
    onTestFinished(() => folder.remove());
    const authority = await folder.authority('ca');
    const { peerTls } = serverConfig(podOf({ tls: { secretName: 'tls' } }));
    const isAdmitted = async (...hosts: string[]): Promise<boolean> =>
      whyNotAllowed(peerTls!, new X509Certificate((await authority.issue('name', { hosts })).cert)) === undefined;
    expect(await isAdmitted('*.store-peers.shop.svc')).toBe(true);
    expect(await isAdmitted(...[0, 1, 2].map((at) => `store-${at}.store-peers.shop.svc`))).toBe(true);
    expect(await isAdmitted()).toBe(false);
    expect(await isAdmitted('app.shop.svc', '*.shop.svc')).toBe(false);
  });

  test.each([
    { extraArgs: ['--peer-cert-allowed-cn=member'] },
    { extraEnv: [{ name: 'ETCD_PEER_CERT_ALLOWED_HOSTNAME', value: 'member' }] },
  ])("leaves the admission of peers to the user's %j", (values) => {
    expect(serverConfig(podOf({ tls: { secretName: 'tls' }, ...values })).peerTls?.allowedHostnames).toEqual([]);
  });

  describe("a single member's backup folder", () => {
    const onVolume = (mountPath: string, volume: object = { persistentVolumeClaim: { claimName: 'backup' } }) => ({
      members: 1,
      backup: { url: `file://${mountPath}/stores/a%20b` },
      extraVolumes: [{ name: 'backup', ...volume }],
      extraVolumeMounts: [{ name: 'backup', mountPath }],
    });

    test.each([
      { recorded: [], isCreated: true },
      { recorded: ['store-0'], isCreated: false },
    ])('is created while the bootstrap record lists $recorded: $isCreated', ({ recorded, isCreated }) => {
      const dir = tempDir('quorate-volume-');
      const pod = podOf(onVolume(dir));
      const { command, workingDir, volumeMounts } = pod.initContainers![0]!;
      expect(volumeMounts).toContainEqual({ name: 'backup', mountPath: dir });
      expect(volumeMounts).toContainEqual({ name: 'quorate-bootstrap', mountPath: workingDir, readOnly: true });
      expect(pod.volumes?.at(-1)).toMatchObject({ configMap: { name: serverConfig(pod).bootstrapConfigMap } });
      // The kubelet's layout of a ConfigMap.
      const cwd = join(dir, 'record');
      mkdirSync(join(cwd, '..data'), { recursive: true });
      for (const name of recorded) writeFileSync(join(cwd, name), 'id');
      expect(spawnSync(process.execPath, command.slice(1), { cwd }).status).toBe(0);
      expect(existsSync(new URL(serverConfig(pod).restoreFrom!.url))).toBe(isCreated);
    });

    test('is not created on a hostPath, which may be a bare mount point', () => {
      expect(podOf(onVolume('/backup', { hostPath: { path: '/mnt/backup' } })).initContainers).toBeUndefined();
    });
  });

  const restoring = (token: string): Resource[] =>
    render({ stopped: true, backup: { url: 's3://a/b' }, restore: { token } });

  test('renders a different StatefulSet for each restore token, so that Argo CD sees the change', () => {
    const sets = ['', 'a', 'b'].map((token) => JSON.stringify(ofKind(restoring(token), 'StatefulSet')));
    expect(new Set(sets).size).toBe(3);
  });

  test.each([true, false])(
    'has a restore Job that sets old data aside, and refuses a token that was already used (the volume had data: %s)',
    (hadData) => {
      const cwd = tempDir('quorate-volume-');
      const args = ofKind(restoring('a'), 'Job')[0]!.spec.template.spec.initContainers![0]!.command.slice(1);
      const keepOldData = () => spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
      if (hadData) mkdirSync(join(cwd, 'data/old'), { recursive: true });
      expect(keepOldData().status).toBe(0);
      mkdirSync(join(cwd, 'data/restored'), { recursive: true });
      expect(keepOldData()).toMatchObject({ status: 1, stderr: expect.stringContaining('already used') });
      expect(readdirSync(join(cwd, 'data'))).toEqual(['restored']);
      expect(readdirSync(join(cwd, 'data.before-a'))).toEqual(hadData ? ['old'] : []);
    },
  );

  test('takes the pod management policy of a member without a volume from the values', () => {
    const values = { members: 1, persistence: { enabled: false }, backup: { url: 's3://a/b' } };
    const [set] = ofKind(render({ ...values, podManagementPolicy: 'Parallel' }), 'StatefulSet');
    expect(set?.spec).toHaveProperty('podManagementPolicy', 'Parallel');
  });

  test("passes the pod's storage limit to a member without a volume, and only to that", () => {
    const values = { members: 1, backup: { url: 's3://a/b' } };
    const name = 'ETCD_EPHEMERAL_STORAGE_BYTES';
    const valueFrom = { resourceFieldRef: { resource: 'limits.ephemeral-storage', divisor: '1' } };
    const [container] = podOf({ ...values, persistence: { enabled: false } }).containers;
    expect(container).toMatchObject({ env: expect.arrayContaining([{ name, valueFrom }]) as unknown });
    expect(JSON.stringify(podOf(values))).not.toContain(name);
    const command = parseCommandLine(
      ['--backup-to=s3://a/b'],
      { [name]: '107374182400' },
      () => '',
      () => true,
    );
    expect(command).toMatchObject({ config: { backup: { storageLimitBytes: 100 * 1024 ** 3 } } });
  });

  test('can serve TLS to clients without certificates', () => {
    const [set] = ofKind(render({ tls: { secretName: 'tls', requireClientCertificate: false } }), 'StatefulSet');
    expect(serverConfig(set?.spec.template.spec)).toMatchObject({
      clientTls: { requiresCertificate: false },
      peerTls: { requiresCertificate: true },
    });
  });

  test("holds the Grafana dashboard in a ConfigMap with the sidecar's label", () => {
    const maps = ofKind(render({ monitoring: { dashboard: true } }), 'ConfigMap');
    const data = {
      'quorate.json': expect.toSatisfy((text: string) =>
        isDeepStrictEqual(JSON.parse(text), grafanaDashboard()),
      ) as unknown,
    };
    expect(maps.filter(({ metadata }) => metadata.labels['grafana_dashboard'] === '1')).toMatchObject([{ data }]);
  });

  test("restricts the alert rules to the release's pods, and has a job name that etcd's rules match", () => {
    const resources = render({ monitoring: { serviceMonitor: true, alertRules: true, labels: { release: 'ops' } } });
    const [rules] = ofKind(resources, 'PrometheusRule');
    const selectors = (rules?.spec.groups ?? []).flatMap((group) =>
      group.rules.flatMap(({ expr }) => promqlUse(expr).selectors),
    );
    expect(selectors.length).toBeGreaterThan(6);
    for (const { matchers } of selectors)
      expect(matchers.map(({ label }) => label).slice(0, 2)).toEqual(['namespace', 'pod']);
    const [monitor] = ofKind(resources, 'ServiceMonitor');
    const wanted = Object.entries(monitor?.spec.selector.matchLabels ?? {});
    const selected = ofKind(resources, 'Service').filter(({ metadata }) =>
      wanted.every(([label, value]) => metadata.labels[label] === value),
    );
    expect(selected.map(({ metadata }) => metadata.name)).toEqual(['store-etcd-metrics']);
    expect([rules, monitor].map((each) => each?.metadata.labels['release'])).toEqual(['ops', 'ops']);
  });

  test.each([
    [{ networkPolicy: {} }, /has no authentication.*clients=namespace.*clients=anyone.*auth.secretName/s],
    [{ networkPolicy: { enabled: true } }, /has no authentication/],
    [{ networkPolicy: {}, tls: { secretName: 'a', requireClientCertificate: false } }, /has no authentication/],
    [{ networkPolicy: { enabled: false, clientsFrom: [{ podSelector: {} }] } }, /no longer turns clientsFrom off/],
    [{ networkPolicy: { clients: 'all' } }, /clients/],
    [{ networkPolicy: { clients: 'anyone', clientsFrom: [{ podSelector: {} }] } }, /clientsFrom has no effect/],
    [{ members: 2 }, /members/],
    [{ member: 1 }, /member/],
    [{ backup: { url: 'bucket/path' } }, /url/],
    [{ persistence: { enabled: false }, members: 1 }, /requires members=1 and backup.url/],
    [{ persistence: { enabled: false }, backup: { url: 's3://a/b' } }, /requires members=1 and backup.url/],
    [{ restore: { token: 'a' }, backup: { url: 's3://a/b' } }, /requires stopped=true/],
    [{ restore: { extraArgs: ['--at-revision=5'] } }, /requires restore.token/],
  ])('refuses %j', (values, message) => {
    expect(() => render(values)).toThrow(message);
  });
});
