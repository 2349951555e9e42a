/** What the Helm chart renders below a parent, and for the values of the last release. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { QUORATE_VERSION } from '#adapters/config/version.ts';
import { lacks, program } from '../../support/needs.ts';
import { CHART, writeParentChart } from '../../support/parent-chart.ts';
import { releaseCommit, releasedChart } from '../../support/released-quorate.ts';

const NAME = 'app.kubernetes.io/name';
const NAMED = { matchLabels: { [NAME]: 'shop-etcd' } };
const MEMBERS = { matchLabels: { ...NAMED.matchLabels, 'quorate/store': 'shop-etcd' } };
const OPEN = { networkPolicy: { clients: 'anyone' } };
const GLOBAL = { imageRegistry: 'mirror.example', imagePullSecrets: ['pull'], defaultStorageClass: 'fast' };

interface Resource {
  readonly kind: string;
  readonly metadata: { name: string; labels?: Record<string, string> };
  readonly spec?: {
    readonly selector?: object;
    readonly template?: Resource;
    readonly securityContext?: object;
    readonly containers?: {
      args: string[];
      env?: { name: string }[];
      volumeMounts: { name: string; mountPath: string }[];
    }[];
    readonly volumes?: { name: string }[];
  };
}

function render(chart: string, values: object, ...flags: string[]): Resource[] {
  const args = ['template', 'shop', chart, '--namespace=app', '--kube-version=1.34.0', '--values=-', ...flags];
  const text = execFileSync('helm', args, { input: JSON.stringify(values), encoding: 'utf8', stdio: 'pipe' });
  return parseAllDocuments(text).map((document) => document.toJS() as Resource);
}

const find = (resources: readonly Resource[], kind: string): Resource | undefined =>
  resources.find((each) => each.kind === kind && each.metadata.name === 'shop-etcd');
const podOf = (resources: readonly Resource[]): Resource => find(resources, 'StatefulSet')!.spec!.template!;

/** Also checks that every file that a flag names is on a volume. */
function configOf(resources: readonly Resource[]): ServerConfig {
  const { containers, volumes } = podOf(resources).spec!;
  const { args, volumeMounts } = containers![0]!;
  expect(volumeMounts.map(({ name }) => name)).toEqual(['data', ...volumes!.map(({ name }) => name)]);
  for (const dir of args.join().match(/\/etc\/quorate\/[\w-]+/g) ?? [])
    expect(volumeMounts.map(({ mountPath }) => mountPath)).toContain(dir);
  const flags = args.map((arg) => arg.replaceAll('$(POD_NAME)', 'shop-etcd-0').replaceAll('$(NAMESPACE)', 'app'));
  const command = parseCommandLine(flags, {}, () => '');
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  return command.config;
}

describe.skipIf(lacks(program('helm')))('the chart', () => {
  let dir: string;
  const below = (etcd: object, global = {}): Resource[] =>
    render(join(dir, 'shop'), { etcd: { enabled: true, ...OPEN, ...etcd }, global });

  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), 'quorate-parent-'));
    writeParentChart(join(dir, 'shop'));
    return () => rmSync(dir, { recursive: true });
  });

  describe.skipIf(lacks(releaseCommit('0.5.0')))('after 0.5.0', () => {
    let released: string;
    /** The current templates with the released defaults, as under --reuse-values. */
    let reused: string;

    beforeAll(async () => {
      released = await releasedChart('0.5.0', join(dir, 'released'));
      // The default image follows appVersion, and is meant to change.
      const metadata = join(released, 'Chart.yaml');
      writeFileSync(
        metadata,
        readFileSync(metadata, 'utf8').replace(/^appVersion: .*/m, `appVersion: ${QUORATE_VERSION}`),
      );
      reused = join(dir, 'quorate');
      cpSync(CHART, reused, { recursive: true });
      cpSync(join(released, 'values.yaml'), join(reused, 'values.yaml'));
    }, 300_000);

    /** What the upgrade from a chart without the label quorate/store needs. */
    const FIRST_UPGRADE = { ...OPEN, strictSelectors: false };

    /** A StatefulSet is compared in full, but for the label, the flag and the variable that its pods have gained. */
    const identities = (chart: string, values: object): unknown[] =>
      render(chart, values, '--skip-tests')
        .filter(({ kind }) => kind !== 'NetworkPolicy')
        .map((each) => {
          if (each.kind === 'StatefulSet') {
            const { metadata, spec } = each.spec!.template!;
            delete metadata.labels?.['quorate/store'];
            const member = spec!.containers![0]!;
            member.args = member.args.filter((arg) => !arg.startsWith('--peer-cert-allowed-hostname='));
            member.env &&= member.env.filter(({ name }) => name !== 'ETCD_EPHEMERAL_STORAGE_BYTES');
          }
          return each.kind === 'StatefulSet'
            ? each
            : [each.kind, each.metadata.name, each.metadata.labels, each.spec?.selector];
        });

    test.each([
      {},
      { nameOverride: 'other', global: GLOBAL, tls: { secretName: 'tls' }, monitoring: { serviceMonitor: true } },
      {
        members: 1,
        persistence: { enabled: false },
        backup: { url: 's3://a/b' },
        image: { pullSecrets: [{ name: 'a' }] },
      },
      { stopped: true, restore: { token: 'a' }, backup: { url: 's3://a/b', keySecret: 'key' }, antiAffinity: false },
    ])('keeps the names, selectors and pods of %j', (values) => {
      const expected = identities(released, values);
      expect(identities(CHART, { ...values, ...FIRST_UPGRADE })).toEqual(expected);
      expect(identities(reused, { ...values, ...OPEN })).toEqual(expected);
    });

    test('keeps them under an alias', () => {
      const values = { global: GLOBAL };
      expect(identities(join(dir, 'shop'), { ...values, etcd: FIRST_UPGRADE })).toEqual(
        identities(writeParentChart(join(dir, 'old'), released), values),
      );
    });

    test('has the same defaults for new values under --reuse-values', () => {
      const values = {
        auth: { secretName: 'a', jwt: { secretName: 'b' } },
        tls: { secretName: 'c', peer: { mode: 'auto' } },
      };
      expect(render(reused, values)).toEqual(render(CHART, { ...values, strictSelectors: false }));
    });
  });

  test.each([
    [{}, 'shop-etcd'],
    [{ nameOverride: 'kv' }, 'shop-kv'],
    [{ nameOverride: 'kv', fullnameOverride: 'own' }, 'own'],
    [{ enabled: false }, undefined],
  ])('with %j is named %s', (values, name) => {
    expect(below(values).find(({ kind }) => kind === 'StatefulSet')?.metadata.name).toBe(name);
  });

  test('labels every object, and selects only its members', () => {
    const labels = { commonLabels: { team: 'a', [NAME]: 'shop' }, podLabels: { tier: 'b', [NAME]: 'shop' } };
    const all = { monitoring: { serviceMonitor: true }, stopped: true, toEtcd: true };
    const own = below({ ...labels, ...all }).filter(({ metadata }) => metadata.name !== 'shop');
    const pods = own.flatMap((each) => (each.kind === 'Pod' ? each : (each.spec?.template ?? [])));
    for (const { metadata } of [...own, ...pods])
      expect(metadata.labels).toMatchObject({ team: 'a', 'app.kubernetes.io/instance': 'shop' });
    for (const { spec } of own.filter(({ kind }) => kind === 'Service'))
      expect(spec?.selector).toEqual(MEMBERS.matchLabels);
    expect(pods).toHaveLength(5);
    expect(pods.filter(({ metadata }) => metadata.labels?.[NAME] === 'shop-etcd')).toEqual([podOf(own)]);
    expect(podOf(own).metadata.labels).toHaveProperty('tier', 'b');
  });

  test.each([
    [{}, MEMBERS],
    [{ strictSelectors: false }, NAMED],
  ])("with %j, has every selector but the StatefulSet's immutable one select %j", (values, { matchLabels }) => {
    const resources = below({ ...values, monitoring: { serviceMonitor: true } });
    expect(podOf(resources).metadata.labels).toMatchObject(MEMBERS.matchLabels);
    const services = resources.filter(({ kind, metadata }) => kind === 'Service' && metadata.name !== 'shop');
    expect(services.map(({ spec }) => spec?.selector)).toEqual([matchLabels, matchLabels, matchLabels]);
    expect(find(resources, 'PodDisruptionBudget')?.spec?.selector).toEqual({ matchLabels });
    expect(find(resources, 'NetworkPolicy')).toHaveProperty('spec.podSelector', { matchLabels });
    expect(find(resources, 'StatefulSet')?.spec?.selector).toEqual(NAMED);
  });

  test.each([
    { prefix: '/app', replicaCount: 3 },
    { image: { registry: 'docker.io' }, service: { peerPort: 2380 }, persistence: { accessMode: 'ReadWriteOnce' } },
    { auth: { rbac: { create: false }, tls: { enabled: false } } },
    { containerSecurityContext: { enabled: false } },
  ])("ignores a parent's %j, and refuses it without a parent", (values) => {
    expect(below(values)).toEqual(below({}));
    expect(() => render(CHART, { ...OPEN, ...values })).toThrow('schema');
  });

  test('applies global values, and those for the Service, the placement and the user', () => {
    const resources = below(
      {
        service: { type: 'NodePort', port: 4001, nodePort: 30001, annotations: { a: 'b' } },
        affinity: { nodeAffinity: {} },
        antiAffinity: 'preferred',
        topologySpreadConstraints: [{ topologyKey: 'rack' }],
        arbitraryUser: true,
        containerSecurityContext: { readOnlyRootFilesystem: false },
      },
      GLOBAL,
    );
    expect(find(resources, 'Service')).toMatchObject({
      metadata: { annotations: { a: 'b' } },
      spec: { type: 'NodePort', ports: [{ port: 4001, targetPort: 2379, nodePort: 30001 }] },
    });
    expect(find(resources, 'StatefulSet')).toHaveProperty('spec.volumeClaimTemplates.0.spec.storageClassName', 'fast');
    const securityContext = { readOnlyRootFilesystem: false, allowPrivilegeEscalation: false };
    expect(podOf(resources).spec).toMatchObject({
      imagePullSecrets: [{ name: 'pull' }],
      affinity: { nodeAffinity: {}, podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{}] } },
      topologySpreadConstraints: [{ topologyKey: 'rack', labelSelector: MEMBERS }],
      containers: [{ image: expect.stringMatching(/^mirror.example\/quorate:/), securityContext }],
    });
    expect(JSON.stringify(resources)).not.toContain('65532');
  });

  test.each([
    [{}, 'http', true],
    [{ secretName: 'a', peer: { mode: 'plaintext' } }, 'http', true],
    [{ peer: { mode: 'auto' } }, 'https', true],
    [{ secretName: 'a' }, 'https', false],
    [{ files: { cert: 'cert.pem' }, peer: { secretName: 'b' } }, 'https', false],
  ])('with authentication and tls=%j, has %s peers that need no certificate: %s', (tls, scheme, isOpen) => {
    const resources = below({ auth: { secretName: 'root' }, tls });
    const { auth, peerTls, initialCluster } = configOf(resources);
    expect(auth.rootPasswordFile).toBe('/etc/quorate/auth/password');
    expect(initialCluster[0]?.peerURLs).toEqual([`${scheme}://shop-etcd-0.shop-etcd-peers.app.svc:2380`]);
    expect(peerTls?.requiresCertificate === true).toBe(!isOpen);
  });

  const web = { podSelector: { matchLabels: { app: 'web' } } };
  const tester = { podSelector: { matchLabels: { [NAME]: 'shop-etcd.test' } } };

  test.each([
    [{ networkPolicy: { clients: 'namespace' } }, [{ podSelector: {} }]],
    [{ networkPolicy: { clients: 'namespace', clientsFrom: [web] } }, [{ podSelector: {} }, web]],
    [{ networkPolicy: { clients: 'listed' } }, [tester]],
    [{ networkPolicy: { clientsFrom: [web] } }, [tester, web]],
    [{ networkPolicy: { enabled: true, clientsFrom: [web] }, auth: { secretName: 'root' } }, [tester, web]],
    [{ networkPolicy: { clients: 'anyone' } }, undefined],
    [{ networkPolicy: {}, auth: { secretName: 'root' } }, undefined],
    [{ networkPolicy: {}, tls: { secretName: 'tls' } }, undefined],
  ])('with %j, admits only members to the peer port, and clients from %j', (values, from) => {
    const resources = below(values);
    const testPod = resources.find(({ kind }) => kind === 'Pod');
    expect(testPod?.metadata.labels).toMatchObject(tester.podSelector.matchLabels);
    expect(find(resources, 'NetworkPolicy')?.spec).toEqual({
      podSelector: MEMBERS,
      policyTypes: ['Ingress'],
      ingress: [
        { ports: [{ port: 2379 }, { port: 2380 }], from: [{ podSelector: MEMBERS }] },
        { ports: [{ port: 2379 }], from },
        { ports: [{ port: 2381 }] },
      ],
    });
  });

  test("gives the takeover's example Bitnami's URLs and settings", () => {
    const resources = render(
      join(dir, 'shop'),
      parse(readFileSync(join(CHART, '../from-bitnami.yaml'), 'utf8')) as object,
    );
    expect(configOf(resources)).toMatchObject({
      initialAdvertisePeerUrls: [{ text: 'http://shop-etcd-0.shop-etcd-headless.app.svc.cluster.local:2380' }],
      initialClusterState: 'existing',
      quotaBytes: 2 * 2 ** 30,
      autoCompaction: undefined,
      auth: { token: { kind: 'jwt', method: 'RS256', ttlMs: 600_000 } },
    });
    expect(podOf(resources).spec?.securityContext).toMatchObject({ runAsUser: 1001, fsGroup: 1001 });
  });

  test.each([
    [{ networkPolicy: {} }, /etcd.networkPolicy.clients=namespace/],
    [{ networkPolicy: { clients: 'anyone', allowExternal: false } }, /allowExternal has no effect/],
    [{ auth: { rbac: { create: true } } }, /rbac/],
    [{ networkPolicy: { enabled: true, clientFrom: [] } }, /clientFrom/],
    [{ auth: { rbac: { rootPassword: 'a' } } }, /rbac has no effect/],
    [{ auth: { secretname: 'a' } }, /secretname/],
    [{ auth: { client: { secureTransport: true } } }, /set tls.secretName/],
    [{ auth: { peer: { enableAuthentication: true } }, tls: { peer: { mode: 'auto' } } }, /set tls.peer.mode=mutual/],
    [{ extraEnvVars: [{ name: 'ETCD_CERT_FILE', value: 'a' }] }, /ETCD_CERT_FILE/],
    [{ disasterRecovery: { enabled: true } }, /set backup.url/],
    [{ replicaCount: 1 }, /set members/],
    [{ persistence: { dataDir: '/bitnami/etcd/data' } }, /dataDir/],
    [{ persistence: { dataDir: '..' } }, /dataDir/],
    [{ fullnameOverride: 'a'.repeat(53) }, /52 characters/],
    [{ toEtcd: true }, /requires stopped=true/],
    [{ tls: { peer: { mode: 'mutual' } } }, /requires tls.secretName/],
    [{ tls: { peer: { mode: 'auto', secretName: 'a' } } }, /requires tls.peer.mode=mutual/],
  ])('refuses %j', (values, message) => {
    expect(() => below(values)).toThrow(message);
  });
});
