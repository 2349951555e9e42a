/**
 * Undoes the deletion of a namespace from the backup: without encryption at rest, with encrypted Secrets, and with
 * everything encrypted. The API server reloads its encryption configuration, so the three cases share one cluster, one
 * restart of kube-controller-manager and one wait for the garbage collector.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lacks } from '../support/needs.ts';
import { RawClient } from '../support/raw-client.ts';
import { text } from '../support/values.ts';
import { addressOf, apply, docker, eventually, kubectl, KIND, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { API_SERVER_FILES, CONTROL_PLANE, KindCluster } from './support/kind-cluster.ts';

const CASES = [
  { namespace: 'plain', encrypted: [] },
  { namespace: 'secrets', encrypted: ['secrets'] },
  { namespace: 'everything', encrypted: ['*.*'] },
] as const;

const BACKUP = 'file:///var/lib/quorate/backup';
const CONFIG_MAPS = 1000;
const BACK_WITHIN_MS = 10_000;
const SURVIVAL_MS = 5 * 60_000;
const AESCBC = { aescbc: { keys: [{ name: 'test', secret: randomBytes(32).toString('base64') }] } };

const WEB_SERVER = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: busybox:1.36
          command: [httpd, -f, -p, '8080', -h, /data]
          volumeMounts: [{ name: page, mountPath: /data }]
      volumes: [{ name: page, secret: { secretName: page } }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: 8080 }] }
`;

function encryptionConfig(resources: readonly string[]): string {
  const encrypting = resources.length === 0 ? [] : [{ resources, providers: [AESCBC, { identity: {} }] }];
  const others = resources.includes('*.*') ? [] : [{ resources: ['*.*'], providers: [{ identity: {} }, AESCBC] }];
  return JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [...encrypting, ...others],
  });
}

async function createApplication(namespace: string): Promise<void> {
  await kubectl('create', 'namespace', namespace);
  await kubectl(
    'create',
    '-n',
    namespace,
    'secret',
    'generic',
    'page',
    `--from-literal=index.html=hello from ${namespace}`,
  );
  await apply(WEB_SERVER, '-n', namespace);
  const uid = await kubectl('get', '-n', namespace, 'deployment/web', '-o=jsonpath={.metadata.uid}');
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid }];
  const items = [
    ...Array.from({ length: CONFIG_MAPS }, (_, i) => ({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: `map-${i}` },
      data: { i: String(i) },
    })),
    {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name: 'owned', ownerReferences },
      stringData: { password: 'hunter2' },
    },
  ];
  await run(
    'kubectl',
    ['create', '-n', namespace, '--validate=false', '-f', '-'],
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  );
}

/** One line for each object, with its UID, data, cluster IP and deletionTimestamp. */
async function objectsOf(namespace: string): Promise<string[]> {
  const format =
    '-o=jsonpath={range .items[*]}{.kind} {.metadata.name} {.metadata.uid} {.data} {.spec.clusterIP} {.metadata.deletionTimestamp}{"\\n"}{end}';
  const contents = await kubectl(
    'get',
    '-n',
    namespace,
    'configmaps,secrets,serviceaccounts,services,deployments,replicasets',
    format,
  );
  return [
    await kubectl('get', 'namespace', namespace, '-o=jsonpath={.metadata.uid} {.status.phase}'),
    ...contents.split('\n'),
  ];
}

async function expectResponse(namespace: string): Promise<void> {
  const url = `http://web.${namespace}.svc.cluster.local`;
  expect(await eventually(() => kubectl('exec', 'client', '--', 'timeout', '5', 'wget', '-q', '-O', '-', url))).toBe(
    `hello from ${namespace}`,
  );
}

/** The ID of a control-plane component's container, which changes with every restart. */
async function containerOf(component: string): Promise<string> {
  const format = '-o=jsonpath={.status.containerStatuses[0].containerID}';
  const url = await kubectl('get', '-n', 'kube-system', `pod/${component}-${CONTROL_PLANE}`, format);
  expect(url).toMatch(/^containerd:/);
  return url.slice('containerd://'.length);
}

describe.skipIf(lacks(KIND))('`quorate undo` of a namespace deletion on Kind', { timeout: STEP_TIMEOUT_MS }, () => {
  const objects = new Map<string, string[]>();
  const undoOptions = new Map<string, string[]>();
  const durationsMs = new Map<string, number>();
  let member: string;
  let client: RawClient;
  let processes: string[];
  let restoredAtMs = 0;

  const undo = (...args: string[]): Promise<string> =>
    docker('exec', member, 'quorate', 'undo', '--dial-timeout=30s', ...args);
  const isEncrypted = async (path: string): Promise<boolean> =>
    text((await client.range({ key: `/registry/${path}` })).kvs[0]!.value).startsWith('k8s:enc:');
  const otherProcesses = (): Promise<string[]> =>
    Promise.all([
      docker('inspect', '--format={{.State.StartedAt}}', member, CONTROL_PLANE),
      ...['kube-apiserver', 'kube-scheduler'].map(containerOf),
    ]);

  beforeAll(async () => {
    const cluster = await KindCluster.start({
      flags: [`--backup-to=${BACKUP}`],
      apiServerFlags: {
        'encryption-provider-config': `${API_SERVER_FILES}/encryption.json`,
        'encryption-provider-config-automatic-reload': 'true',
      },
      apiServerFiles: { 'encryption.json': encryptionConfig([]) },
    });
    member = cluster.members[0]!;
    client = new RawClient(`${await addressOf(member)}:2379`);
    await kubectl('run', 'client', '--image=busybox:1.36', '--', 'sleep', '86400');
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    client?.close();
    await KindCluster.stop();
  }, STEP_TIMEOUT_MS);

  test.each(CASES)(
    'setup: an application in namespace $namespace responds, and the namespace is then deleted',
    async ({ namespace, encrypted }) => {
      await run(
        'docker',
        ['exec', '-i', CONTROL_PLANE, 'tee', `${API_SERVER_FILES}/encryption.json`],
        encryptionConfig(encrypted),
      );
      const expected = [encrypted.length > 0, namespace === 'everything'];
      await eventually(async () => {
        await apply(
          ['Secret', 'ConfigMap'].map((kind) => ({
            apiVersion: 'v1',
            kind,
            metadata: { name: 'probe', labels: { at: String(Date.now()) } },
          })),
        );
        expect([await isEncrypted('secrets/default/probe'), await isEncrypted('configmaps/default/probe')]).toEqual(
          expected,
        );
      });
      await createApplication(namespace);
      expect([await isEncrypted(`secrets/${namespace}/owned`), await isEncrypted(`namespaces/${namespace}`)]).toEqual(
        expected,
      );
      await expectResponse(namespace);
      objects.set(namespace, await objectsOf(namespace));
      expect(objects.get(namespace)!.length).toBeGreaterThan(CONFIG_MAPS + 5);
      await kubectl('delete', 'namespace', namespace, '--timeout=15m');
    },
  );

  test('after a compaction, undo finds the deletions in the backup but not in the live store', async () => {
    processes = await otherProcesses();
    await client.compact({ revision: (await client.status()).header.revision, physical: true });
    const listed = await undo(`--from=${BACKUP}`);
    console.info(listed);
    for (const { namespace } of CASES) {
      const options = new RegExp(`--deletion=\\S+ --namespace=${namespace} --to-revision=\\d+$`, 'm')
        .exec(listed)![0]
        .split(' ');
      await expect(undo(...options)).rejects.toThrow('has been compacted');
      undoOptions.set(namespace, [...options, `--from=${BACKUP}`]);
    }
    expect(await undo(...undoOptions.get('plain')!)).toContain('Restart kube-controller-manager first');
  });

  test("the backup's history shows the namespace's creation, modification and deletion", async () => {
    const printed = await docker(
      'exec',
      member,
      'quorate',
      'history',
      '/registry/namespaces/plain',
      `--from=${BACKUP}`,
    );
    console.info(printed);
    expect(printed).toMatch(/ created .*Namespace [^]* modified .*deletionTimestamp [^]* deleted/);
  });

  test('setup: kube-controller-manager is restarted, and its garbage collector runs', async () => {
    const before = await containerOf('kube-controller-manager');
    await docker('exec', CONTROL_PLANE, 'ctr', '-n', 'k8s.io', 'tasks', 'kill', '--signal=SIGKILL', before);
    await eventually(async () => expect(await containerOf('kube-controller-manager')).not.toBe(before));
    // Its garbage collector must be running during the undo, and shows that by deleting an orphan.
    const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'absent', uid: crypto.randomUUID() }];
    await apply([{ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'orphan', ownerReferences } }]);
    await eventually(async () => expect(await kubectl('get', 'configmap/orphan', '--ignore-not-found')).toBe(''));
  });

  test.each(CASES)(
    'restores namespace $namespace with its original UIDs, and its Service responds',
    async ({ namespace }) => {
      const startMs = performance.now();
      const printed = await undo(...undoOptions.get(namespace)!, '--apply');
      restoredAtMs = performance.now();
      // No retry: the objects must be readable as soon as the command has ended.
      expect(await objectsOf(namespace)).toEqual(objects.get(namespace));
      await expectResponse(namespace);
      const summary = printed.slice(printed.indexOf('Plan for'));
      console.info(
        `${namespace}: objects back after ${Math.round(restoredAtMs - startMs)} ms, Service after ${Math.round(performance.now() - startMs)} ms\n${summary}`,
      );
      expect(printed).not.toContain('hunter2');
      durationsMs.set(namespace, restoredAtMs - startMs);
    },
  );

  test('five minutes later, the garbage collector has deleted none of the restored objects', async () => {
    await sleep(restoredAtMs + SURVIVAL_MS - performance.now());
    for (const { namespace } of CASES) {
      expect(objects.get(namespace)).toContainEqual(expect.stringMatching(/^Secret owned /));
      expect(await objectsOf(namespace)).toEqual(objects.get(namespace));
      await expectResponse(namespace);
    }
    expect(await otherProcesses()).toEqual(processes);
  });

  // Last, because a busy machine can fail this alone.
  test.each(CASES)('the undo command for namespace $namespace took less than 10 s', ({ namespace }) => {
    expect(durationsMs.get(namespace)).toBeLessThan(BACK_WITHIN_MS);
  });
});
