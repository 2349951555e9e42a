/** Three real API servers share three members, with the settings, flags and commands of docs/shared-stores.md. */
import { execFile } from 'node:child_process';
import { chmodSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { shellWord } from '#core/base/shell-word.ts';
import { CertificateFolder, type Authority, type Issued } from '../../support/certificates.ts';
import { CONTROL_PLANE, ControlPlane } from '../../support/control-plane.ts';
import { readSteps } from '../../support/migration-guide.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdBinDir } from '../../support/real-etcd.ts';
import { TestCluster, type ClusterOptions } from '../../support/test-cluster.ts';
import { under } from '../../support/values.ts';
import { BackupDestination } from '../backup/backup-destination.ts';

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/shared-stores.md'), 'utf8');
const STEPS = new Map([...readSteps('security.md'), ...readSteps('shared-stores.md')]);
const OPTIONS = { timeout: 600_000 };
/** Small, so that the flood fills the store quickly. */
const QUOTAS = ['--quota-backend-bytes=48000000', '--tenant-quota=/tenants/=8MiB'];
const CONTROLLERS = '--controllers=garbagecollector,namespace,serviceaccount,deployment,replicaset';
const ELECTED = ['--leader-elect=true', '--leader-elect-lease-duration=60s', '--leader-elect-renew-deadline=50s'];
const PODS = {
  selector: { matchLabels: { app: 'a' } },
  template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'a', image: 'a' }] } },
};

const folder = new CertificateFolder();
const planes = { red: new ControlPlane(), blue: new ControlPlane(), green: new ControlPlane() };
type Tenant = keyof typeof planes;
const TENANTS = Object.keys(planes) as Tenant[];
const stores: TestCluster[] = [];
let authority: Authority;
let root: Issued;
let backup: BackupDestination;
let shared: TestCluster;

const urlsOf = ({ members }: TestCluster): string => members.map(({ address }) => address.listenClientUrl).join();
const block = (language: string): string => new RegExp(`\`\`\`${language}\n([^\`]*)\n`).exec(PAGE)?.[1] ?? '';
const configMapsIn = (namespace: string): string => `/api/v1/namespaces/${namespace}/configmaps`;
const configMap = (name: string, text = '', namespace = 'default'): object => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, namespace },
  data: { text },
});
const deployment = (name: string): object => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name },
  spec: PODS,
});

/** Runs a step of the page. `variables` are those that the page leaves to the reader. */
async function step(
  name: string,
  TENANT: Tenant,
  variables: object = {},
  change = (code: string): string => code,
): Promise<string> {
  const env = {
    PATH: `${folder.dir}:${etcdBinDir()}:${process.env['PATH']}`,
    ETCDCTL_ENDPOINTS: urlsOf(shared),
    ETCDCTL_CACERT: authority.caFile,
    ETCDCTL_CERT: root.certFile,
    ETCDCTL_KEY: root.keyFile,
    ETCDCTL_DIAL_TIMEOUT: '60s',
    ETCDCTL_COMMAND_TIMEOUT: '60s',
    BACKUP: `--from ${backup.url}`,
    TENANT,
    ...variables,
  };
  const code = change(STEPS.get(name) ?? expect.fail(`the page has no step ${name}`));
  return (await promisify(execFile)('bash', ['-euc', code], { env })).stdout;
}

async function startStore(
  size: number,
  flags: readonly string[],
  prepare?: ClusterOptions['prepare'],
): Promise<TestCluster> {
  const { certFile, keyFile } = await authority.issue(`store${stores.length}`);
  const tls = [
    `--cert-file=${certFile}`,
    `--key-file=${keyFile}`,
    `--trusted-ca-file=${authority.caFile}`,
    '--client-cert-auth',
  ];
  const settings = block('yaml')
    .split('\n')
    .map((line) => `--${line.replace(': ', '=')}`);
  const store = await TestCluster.start(
    Array<'quorate'>(size).fill('quorate'),
    [...tls, ...settings, ...QUOTAS, ...flags],
    {
      credentials: credentials.createSsl(Buffer.from(authority.cert), Buffer.from(root.key), Buffer.from(root.cert)),
      ...(prepare && { prepare }),
    },
  );
  stores.push(store);
  return store;
}

async function enableAuthentication(store: TestCluster): Promise<void> {
  for (const name of ['auth-root', 'auth-enable']) await step(name, 'red', { ETCDCTL_ENDPOINTS: urlsOf(store) });
}

async function addTenant(tenant: Tenant, store: TestCluster): Promise<void> {
  await step('add', tenant, { ETCDCTL_ENDPOINTS: urlsOf(store) });
  const { certFile, keyFile } = await authority.issue(tenant, { commonName: tenant });
  await planes[tenant].startApiServer([
    `--etcd-servers=${urlsOf(store)}`,
    `--etcd-cafile=${authority.caFile}`,
    `--etcd-certfile=${certFile}`,
    `--etcd-keyfile=${keyFile}`,
    ...block('text').replace('$TENANT', tenant).split(' '),
  ]);
}

/** The API server's view of every object, except those that a rewind skips. */
async function objectsOf(tenant: Tenant): Promise<unknown[]> {
  const types = (await planes[tenant].kubectl('api-resources --verbs=list,delete -o=name')).split('\n');
  const kept = types.filter((type) => !/^(?:leases|events|pods)\b/.test(type));
  const listed = await planes[tenant].kubectl(`get ${kept.join()} -A -o=json`);
  return (
    JSON.parse(listed, (name, value: unknown) => (name === 'resourceVersion' ? undefined : value)) as {
      items: unknown[];
    }
  ).items;
}

async function untilBackedUp(): Promise<void> {
  await backup.untilHolds((await shared.members[0]!.client.range({ key: 'any' })).header.revision);
}

/** The other tenants write throughout, and any refusal fails. */
async function besideOthers(tenant: Tenant, body: () => Promise<void>): Promise<void> {
  const running = body();
  const hasEnded = running.then(
    () => true,
    () => true,
  );
  for (let isLast = false; !isLast;) {
    isLast = await Promise.race([hasEnded, sleep(500, false)]);
    for (const other of TENANTS.filter((each) => each !== tenant))
      await planes[other].request('POST', configMapsIn('default'), configMap(crypto.randomUUID()));
  }
  await running;
}

describe.skipIf(lacks(CONTROL_PLANE, ETCD))('a store that three Kubernetes clusters share', OPTIONS, () => {
  beforeAll(async () => {
    const { file, args } = quorateCommand();
    chmodSync(folder.write('quorate', `#!/bin/sh\nexec ${[file, ...args].map(shellWord).join(' ')} "$@"\n`), 0o755);
    authority = await folder.authority('ca');
    root = await authority.issue('root', { commonName: 'root' });
    backup = await BackupDestination.make();
    shared = await startStore(3, [`--backup-to=${backup.url}`]);
    await enableAuthentication(shared);
    for (const tenant of TENANTS) await planes[tenant].configure(tenant === 'green');
    await Promise.all(TENANTS.map((tenant) => addTenant(tenant, shared)));
    await Promise.all([
      planes.blue.restartControllers(CONTROLLERS, ...ELECTED),
      planes.green.restartControllers(CONTROLLERS),
    ]);
  }, OPTIONS.timeout);

  afterAll(async () => {
    for (const tenant of TENANTS) await planes[tenant].stop();
    for (const store of stores) await store.stop();
    await backup.remove();
    folder.remove();
  });

  test('one floods, the others keep writing, and it can delete its objects', async () => {
    const { red } = planes;
    const large = (name: string, i: number): object => configMap(name, String(i).padEnd(500_000, 'x'), 'flood');
    const flood = async (method: string, path: string, nameOf: (i: number) => string): Promise<void> => {
      for (let i = 0; i < 200; i++) await red.request(method, configMapsIn('flood') + path, large(nameOf(i), i));
    };
    await red.kubectl('create namespace flood');
    await besideOthers('red', async () => {
      await expect(flood('POST', '', (i) => `map-${i}`)).rejects.toThrow('prefix quota exceeded');
      await expect(flood('PUT', '/map-0', () => 'map-0')).rejects.toThrow('prefix quota exceeded');
    });
    expect(await step('usage', 'red')).toContain('/tenants/red/');
    await red.request('DELETE', configMapsIn('flood'));
    expect(await red.kubectl('get configmaps -n flood -o=name')).toBe('');
    expect((await shared.members[0]!.client.alarm({ action: 'GET' })).alarms).toEqual([]);
  });

  test('one is rewound to its objects of an earlier time, and keeps its Leases', async () => {
    const { blue } = planes;
    const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'operator' } };
    await blue.kubectl('create namespace shop');
    await blue.create(configMap('stock', 'full', 'shop'), configMap('settings', 'good'), deployment('web'), lease);
    await blue.waitFor('get deployment/web -o=jsonpath={.status.replicas}', '1');
    const objects = await objectsOf('blue');
    await untilBackedUp();
    const then = new Date().toISOString();
    await blue.kubectl('delete namespace shop');
    await blue.kubectl('create namespace newer');
    await blue.kubectl('set image deployment/web a=broken');
    await blue.request('PUT', `${configMapsIn('default')}/settings`, configMap('settings', 'bad'));
    await blue.kubectl('patch lease/operator -p={"spec":{"holderIdentity":"pod-2"}}');
    expect(await objectsOf('blue')).not.toEqual(objects);
    await besideOthers('blue', async () => {
      const plan = await step('plan-rewind', 'blue', {}, (code) => code.replace('10m', then));
      expect(plan).toMatch(
        /Stop these controllers.*\n +kube-controller-manager\n +the holder of Lease default\/operator \(pod-2\)\n/,
      );
      await blue.kill('kube-controller-manager');
      const applied = await step('rewind', 'blue', { REVISION: /state at revision (\d+)/.exec(plan)?.[1] });
      expect(applied).toMatch(/Skipped \d+: Leases/);
    });
    await expect.poll(() => objectsOf('blue')).toEqual(objects);
    expect(await blue.kubectl('get lease/operator -o=jsonpath={.spec.holderIdentity}')).toBe('pod-2');
    await blue.restartControllers(CONTROLLERS);
    await blue.waitFor('get pods -o=jsonpath={.items[*].spec.containers[*].image}', 'a');
    expect(await blue.kubectl('get configmap/stock -n shop -o=jsonpath={.data.text}')).toBe('full');
  });

  test('one moves to another store, and its informers see the next write', async () => {
    const { green } = planes;
    const objects = await objectsOf('green');
    const to = (store: TestCluster): object => ({
      DESTINATION: `--dest-endpoints ${urlsOf(store)} --dest-cacert ${authority.caFile} --dest-cert ${root.certFile} --dest-key ${root.keyFile}`,
    });
    await expect(step('clone', 'green')).rejects.toThrow('binds the value to its key');
    await green.kill('kube-apiserver');
    await expect(step('move', 'green', to(await startStore(1, [])))).rejects.toThrow('silently get nothing');
    await untilBackedUp();
    const restored = await startStore(1, [], async ({ name, peerUrl }, initialCluster) => {
      const dataDir = join(backup.dir, 'green');
      const member = `${dataDir} --name ${name} --initial-cluster ${initialCluster} --initial-advertise-peer-urls ${peerUrl}`;
      await step('restore', 'green', {}, (code) => code.replace('/var/lib/quorate/data', member));
      return dataDir;
    });
    await step('verify', 'green', to(restored));
    await enableAuthentication(restored);
    await addTenant('green', restored);
    await step('remove', 'green');
    expect(await objectsOf('green')).toEqual(objects);
    // kube-controller-manager has kept running, so its informers resume at the old store's revisions.
    await green.create(deployment('next'));
    await green.waitFor('get replicasets -o=jsonpath={.items[*].metadata.ownerReferences[*].name}', 'next');
    expect((await shared.members[0]!.client.range(under('/tenants/green/'))).count).toBe(0n);

    // That store is ahead, so `copy` can move a second tenant there.
    const before = await objectsOf('red');
    await planes.red.kill('kube-apiserver');
    await step('move', 'red', to(restored));
    await addTenant('red', restored);
    expect(await objectsOf('red')).toEqual(before);
  });

  test('the audit names the user who changed a role, and the tenant that deleted a namespace', async () => {
    await untilBackedUp();
    const lines = (await step('audit', 'blue')).split('\n');
    expect(
      lines.filter((line) => /\broot\b/.test(line) && /role/.test(line) && line.includes('/tenants/blue/')),
    ).toHaveLength(1);
    expect(lines).toContainEqual(expect.stringMatching(/\sblue\s.*deleted.*\/tenants\/blue\/namespaces\/shop/));
  });
});
