import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { parse } from 'yaml';
import { requireInstalled } from '#tools/cluster/config-file.ts';
import { unfinishedSwitch, updateAdoption } from '#tools/cluster/kubeadm/adoption.ts';
import { checkEtcdVersion, checkHashes, checkPod } from '#tools/cluster/kubeadm/checks.ts';
import { originalOf, withEtcd, withQuorate } from '#tools/cluster/kubeadm/edits.ts';
import { RELEASE_IMAGE, splitImage, versionInTag } from '#tools/cluster/kubeadm/images.ts';
import { KubeadmConfig } from '#tools/cluster/kubeadm/kubeadm-config.ts';
import { Manifest } from '#tools/cluster/kubeadm/manifest.ts';
import { checkNoCopies, checkSpace, managerWarnings } from '#tools/cluster/kubeadm/node-checks.ts';
import { NodeFiles } from '#tools/cluster/kubeadm/node-files.ts';
import { errorIn } from '#tools/cluster/kubeadm/pod-log.ts';
import { checkManifest, kubeadmLayout } from '#tools/cluster/kubeadm/settings.ts';
import { findMember } from '#tools/cluster/leave.ts';
import { Refusal } from '#tools/cluster/steps.ts';
import type { MemberView } from '#tools/cluster/view.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const PROXY = 'http://user:password@proxy:3128';
const ETCD = { image: 'registry.example/etcd:3.6.14-0', version: '3.6.14' };
const TEXT = `# Managed by the platform team.
kind: Pod
metadata:
  annotations:
    owner: "no"
spec:
  containers:
  - image: sidecar
    name: exporter
  - command:
    - etcd
    - --data-dir=/var/lib/etcd
    - --feature-gates=InitialCorruptCheck=true
    - --snapshot-count # In two words.
    - "5000"
    - --watch-progress-notify-interval=5s
    args:
    - --name=$(NODE)
    env:
    - name: NODE
      value: cp1
    - name: ETCD_LOG_LEVEL
      value: warn
    image: ${ETCD.image} # Pinned.
    livenessProbe:
      httpGet:
        path: /livez
    name: etcd
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
  volumes:
  - hostPath:
      path: /var/lib/etcd
    name: etcd-data
`;

function nodeWith(text: string): NodeFiles {
  const root = tempDir('quorate-node-');
  const node = new NodeFiles(join(root, 'etc/kubernetes'));
  mkdirSync(join(node.dir, 'manifests'), { recursive: true });
  writeFileSync(node.manifestFile, text);
  return node;
}

/** Stands in for kubectl. The result returns the ConfigMap's text. */
function storeConfig({ dir }: NodeFiles, extraEnvs: readonly object[], more: object = {}): () => string {
  const config = { apiVersion: 'kubeadm.k8s.io/v1beta4', etcd: { local: { extraEnvs } }, ...more };
  const file = join(dir, 'kubectl.json');
  writeFileSync(file, JSON.stringify({ metadata: {}, data: { ClusterConfiguration: JSON.stringify(config) } }));
  const script = '#!/bin/sh\nif [ "$4" = get ]; then cat "$0.json"; else cat >"$0.json"; fi\n';
  writeFileSync(join(dir, 'kubectl'), script, { mode: 0o755 });
  vi.stubEnv('PATH', `${dir}:${process.env['PATH']}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  return () => readFileSync(file, 'utf8');
}

function withS3(text: string, variables: Record<string, string>): string {
  const manifest = new Manifest(withQuorate(text, RELEASE_IMAGE)).setFlag('backup-to', 's3://b/p');
  for (const [name, value] of Object.entries(variables)) manifest.setVariable(name, value);
  return manifest.text;
}

describe('a manifest', () => {
  test('has flags in every form that the kubelet and the server accept', () => {
    const manifest = new Manifest(TEXT);
    expect(manifest.flags).toMatchObject({ name: 'cp1', 'snapshot-count': '5000', 'log-level': 'warn' });
    expect(checkManifest(manifest).config).toMatchObject({ name: 'cp1', snapshotCount: 5000 });
  });

  test('gets a flag in place of its earlier forms, and a value stays text', () => {
    const value = "$(NODE) $$ ': #\n- x";
    const edited = new Manifest(TEXT)
      .setFlag('snapshot-count', '7')
      .setFlag('log-level', 'info')
      .setFlag('name', value);
    const { words, variables } = new Manifest(edited.text);
    expect(words.slice(3)).toEqual([
      '--snapshot-count=7',
      '--watch-progress-notify-interval=5s',
      `--name=${value}`,
      '--log-level=info',
    ]);
    expect(variables).toEqual({ NODE: 'cp1' });
  });

  test('is the same text after adopt, a backup and revert', () => {
    const adopted = new Manifest(withQuorate(TEXT, RELEASE_IMAGE));
    expect(adopted.container.startupProbe).toEqual({ httpGet: { path: '/livez' }, failureThreshold: 8640 });
    adopted.setFlag('backup-to', 'file:///mnt/b/q').setVolume('quorate-backup', '/mnt/b');
    expect(withEtcd(adopted.text, ETCD, originalOf(new Manifest(TEXT)))).toBe(TEXT);
  });

  test.each(['', 'metadata:\n  annotations:\n'])('gets its first annotation in a plain map: %j', (metadata) => {
    const manifest = new Manifest(`${metadata}spec:\n  containers:\n  - name: etcd\n`);
    expect(manifest.annotate('a', 'on').text).toContain('metadata:\n  annotations:\n    a: "on"\n');
  });

  test('has the names of etcd 3.5 after a revert to it', () => {
    const { words } = new Manifest(withEtcd(TEXT, { ...ETCD, version: '3.5.36' }, undefined));
    expect(words.join(' ')).not.toMatch(/--feature-gates|--watch/);
    expect(words).toContain('--experimental-initial-corrupt-check=true');
    expect(words).toContain('--experimental-watch-progress-notify-interval=5s');
  });

  test.each([
    ['- --data-dir=', '- --no-such-flag\n    - --data-dir=', 'unknown flag --no-such-flag'],
    ['- --data-dir=', '- --config-file=/etc/etcd.yaml\n    - --data-dir=', 'as flags of its pod'],
    ['- etcd\n', '- sh\n', 'the pod runs sh'],
    ['- mountPath: /var/lib/etcd', '- mountPath: /data', 'is no folder of the node'],
    ['    name: etcd\n', '    name: etcd\n    resources: { limits: { memory: 500M } }\n', 'memory limit is 500M'],
    ['    volumeMounts:\n', '    volumeMounts:\n    - mountPath: /usr/local/bin\n', "would hide quorate's files"],
    ['httpGet:\n        path: /livez', 'exec: { command: [/bin/sh] }', 'a probe or hook runs /bin/sh'],
    ['- --data-dir=', '- --force-new-cluster\n    - --data-dir=', 'remove that flag'],
  ])('is refused: %#', (before, after, message) => {
    const manifest = new Manifest(TEXT.replace(before, after));
    expect(() => [checkManifest(manifest), checkPod(manifest)]).toThrow(message);
  });
});

test("S3 credentials go into a private file, and nothing but the manifest into the kubelet's folder", () => {
  const node = nodeWith(TEXT);
  const { pod, environmentFile } = kubeadmLayout(node);
  const environment = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret/1', AWS_REGION: 'here' };
  const flags = { ...node.read().flags, ...pod!.translate({ 'backup-to': 's3://b/p', 'snapshot-count': 9 }) };
  pod!.write(pod!.render(flags, environment));
  expect(readFileSync(node.manifestFile, 'utf8')).not.toContain('secret/1');
  expect(statSync(environmentFile).mode & 0o777).toBe(0o600);
  expect(pod!.environment()).toEqual(environment);
  expect(readdirSync(join(node.dir, 'manifests'))).toEqual(['etcd.yaml']);
  // The kubelet restarts the pod only if the manifest changes.
  expect(pod!.render(flags, { ...environment, AWS_SECRET_ACCESS_KEY: 'new' }).config).not.toBe(node.read().text);
  expect(pod!.render(flags, environment).config).toBe(node.read().text);
});

test.each([
  ['HTTPS_PROXY', PROXY],
  ['http_proxy', 'user:password@proxy:3128'],
  ['AWS_ENDPOINT_URL', PROXY],
])('a password in %s is refused, unless the operator has put it into the manifest', (name, value) => {
  const render = (text: string): string => {
    const node = nodeWith(text);
    return kubeadmLayout(node).pod!.render(node.read().flags, { [name]: value }).config;
  };
  expect(() => render(withS3(TEXT, {}))).toThrow(`${name} holds a user or password`);
  expect(render(withS3(TEXT, { [name]: value }))).toContain(value);
});

test("kubeadm-config gets none of the manifest's secrets", () => {
  const node = nodeWith(withS3(TEXT, { AWS_SECRET_ACCESS_KEY: 'secret/1', HTTPS_PROXY: PROXY, AWS_REGION: 'here' }));
  const stored = storeConfig(node, []);
  const config = new KubeadmConfig(node).useSettings([]);
  config.save();
  expect(stored()).toContain('AWS_REGION');
  expect(stored()).not.toMatch(/secret\/1|password/);
  expect(config.omittedSecrets).toEqual(['AWS_SECRET_ACCESS_KEY', 'HTTPS_PROXY']);
});

test("revert replaces the backup's variables with those that etcd had", () => {
  const original = new Manifest(TEXT).setVariable('NO_PROXY', 'peers');
  const adopted = withS3(original.text, { HTTPS_PROXY: 'http://proxy:3128', NO_PROXY: 'other', AWS_REGION: 'here' });
  expect(withEtcd(adopted, ETCD, originalOf(original))).toBe(original.text);
  // A node that kubeadm has joined with quorate and its backup.
  for (const known of [undefined, originalOf(new Manifest(adopted))])
    expect(new Manifest(withEtcd(adopted, ETCD, known)).variables).toEqual(new Manifest(TEXT).variables);

  const node = nodeWith(adopted);
  updateAdoption(node, { etcd: ETCD });
  const entries = [
    { name: 'GOGC', value: '50' },
    { name: 'NO_PROXY', value: 'peers' },
  ];
  const stored = storeConfig(node, entries);
  new KubeadmConfig(node).useQuorate().useSettings([]).save();
  expect(stored()).toContain('HTTPS_PROXY');
  node.write(original.text);
  new KubeadmConfig(node).useEtcd(ETCD.version).save();
  const { data } = JSON.parse(stored()) as { data: { ClusterConfiguration: string } };
  expect(parse(data.ClusterConfiguration)).toHaveProperty('etcd.local', { extraEnvs: entries });
});

test('the keys of a configuration file become flags', () => {
  const { pod } = kubeadmLayout(nodeWith(TEXT));
  const options = { 'watch-progress-notify-interval': 5e9, 'log-outputs': ['a', 'b'], 'backup-to': null };
  expect(pod!.translate({ ...options, 'peer-transport-security': { 'client-cert-auth': true } })).toEqual({
    'watch-progress-notify-interval': '5000ms',
    'log-outputs': 'a,b',
    'backup-to': null,
    'peer-client-cert-auth': 'true',
  });
  expect(() => pod!.translate({ qouta: 1 })).toThrow('the server would ignore qouta');
});

test('a switch is unfinished only once it has changed the node, and until another manifest replaces its own', () => {
  const node = nodeWith(TEXT);
  const [from, to] = [{ manifest: TEXT }, { manifest: withQuorate(TEXT, RELEASE_IMAGE) }];
  const unfinished = { command: 'adopt', from, to, isSole: true, saved: '', hadApi: true, hasStopped: true } as const;
  updateAdoption(node, { unfinished });
  expect(unfinishedSwitch(node)).toBeUndefined();
  node.stop();
  expect(unfinishedSwitch(node)).toBeDefined();
  node.write(to.manifest);
  node.start();
  expect(unfinishedSwitch(node)).toBeDefined();
  node.write(`${to.manifest}status: {}\n`);
  expect(unfinishedSwitch(node)).toBeUndefined();
});

test('no etcd below 3.5 exchanges data with quorate', () => {
  expect(() => checkEtcdVersion('cp1', '3.5.0', 'upgrade to')).not.toThrow();
  expect(() => checkEtcdVersion('cp1', '3.4.37', 'upgrade to')).toThrow('upgrade to 3.5 or later');
});

test("a revert to etcd 3.7 translates the flags of 3.5, in the manifest and in kubeadm's configuration", () => {
  const old = new Manifest(withEtcd(TEXT, { ...ETCD, version: '3.5.21' }, undefined)).setFlag('enable-v2', 'false');
  const node = nodeWith(withEtcd(old.text, { ...ETCD, version: '3.7.0' }, undefined));
  expect(node.read().words.toSorted()).toEqual(new Manifest(TEXT).words.toSorted());
  const extraArgs = [{ name: 'experimental-max-learners', value: '2' }];
  storeConfig(node, [], { etcd: { local: { ...splitImage(RELEASE_IMAGE), extraArgs } } });
  expect(new KubeadmConfig(node).useEtcd('3.7.0').flags).toEqual([{ name: 'max-learners', value: '2' }]);
});

test.each([
  ['v1.36.2', ''],
  ['v1.37.0', ETCD.image],
])('after a revert to etcd 3.6 on Kubernetes %s, kubeadm-config names %j', (kubernetesVersion, image) => {
  const node = nodeWith(withQuorate(TEXT, RELEASE_IMAGE));
  updateAdoption(node, { etcd: ETCD });
  storeConfig(node, [], { kubernetesVersion });
  const config = new KubeadmConfig(node).useQuorate();
  node.write(TEXT);
  expect(config.useEtcd(ETCD.version).image).toBe(image);
});

test('an edit keeps JSON valid, and changes the occurrence of a key that the kubelet takes', () => {
  const edited = withQuorate(JSON.stringify(parse(TEXT)), RELEASE_IMAGE);
  expect(JSON.parse(edited)).toEqual(parse(withQuorate(TEXT, RELEASE_IMAGE)));
  const repeated = withQuorate(TEXT.replace('    name: etcd\n', '    image: later\n    name: etcd\n'), RELEASE_IMAGE);
  expect(parse(repeated)).toHaveProperty('spec.containers.1.image', RELEASE_IMAGE);
});

test('only a file that the kubelet reads as the same pod is a copy', () => {
  const text = TEXT.replace('metadata:\n', 'metadata:\n  name: etcd\n');
  const node = nodeWith(text);
  const files = { '.etcd.yaml.swp': text, 'events.yaml': text.replace('etcd', 'events'), 'db.gz': '\0{[', empty: '' };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(node.dir, 'manifests', name), content);
  mkdirSync(join(node.dir, 'manifests/old'));
  expect(node.copies).toEqual([]);
  writeFileSync(`${node.manifestFile}~`, text);
  expect(() => checkNoCopies(node)).toThrow('etcd.yaml~');
});

test('the data is where the mount leads, and adopt warns of what would undo its work', () => {
  const node = nodeWith(TEXT.replace('      path: /var/lib/etcd', '      path: /restored'));
  expect(requireInstalled(kubeadmLayout(node)).config).toMatchObject({
    dataDir: '/restored',
    walDir: '/restored/member/wal',
  });
  mkdirSync(node.pathOf('run/cluster-api'), { recursive: true });
  expect(managerWarnings(node).join()).toMatch(/Cluster API.*would mount \/var\/lib\/etcd/);
  expect(managerWarnings(nodeWith(TEXT))).toEqual([]);
});

test("etcd's snapshot needs space for its free pages", () => {
  const node = nodeWith(TEXT);
  const self = { state: { release: 'etcd 3.6.5', databaseBytes: 1, fileBytes: 2 ** 52 } } as MemberView;
  expect(() => checkSpace(node, requireInstalled(kubeadmLayout(node)), self)).toThrow('etcdctl defrag');
});

test('a member that a restore has listed under another peer URL is found at its client URL', () => {
  const installed = requireInstalled(kubeadmLayout(nodeWith(TEXT)));
  const at = (url: string): MemberView =>
    ({ id: url, name: 'cp1', peerUrls: [], state: { url } }) as unknown as MemberView;
  const members = [at('https://namesake:2379'), at(installed.clientUrl)];
  expect(findMember({ clusterId: '', hasQuorum: true, members }, installed)).toBe(members[1]);
});

test.each([
  ['flag provided but not defined: -x', ['flag provided but not defined: -x', 'Usage:']],
  ['no start: bad', ['{"level":"error","msg":"x"}', '{"level":"panic","msg":"no start","error":"bad"}', 'main.go:3']],
  [undefined, ['{"level":"info","msg":"starting"}']],
])("a pod's error is %s", (error, lines) => {
  expect(errorIn(lines)).toBe(error);
});

test('different hashes are a refusal, and hashes of different revisions are asked for again', () => {
  const own = { revision: 9, compactRevision: 2, hash: 1 };
  const compare = (other: object) => (): string =>
    checkHashes(
      new Map([
        ['a', own],
        ['b', { ...own, ...other }],
      ]),
    );
  expect(compare({})()).toBe('hash 1 at revision 9');
  expect(compare({ hash: 2 })).toThrow(Refusal);
  expect(compare({ hash: 2, compactRevision: 3 })).toThrow('not of one revision');
});

test("kubeadm can express the release's image, and a tag shows etcd's version", () => {
  expect(splitImage(RELEASE_IMAGE)?.imageRepository).toBe('localhost/quorate');
  for (const image of ['quorate:3.7.4', 'r.example/etcd:latest', '--x/etcd:3.7.4'])
    expect(splitImage(image)).toBeUndefined();
  expect(versionInTag('r.example:5000/etcd:v3.6.14-0@sha256:ab')).toBe('3.6.14');
});
