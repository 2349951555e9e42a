/** The Helm chart on a real cluster, with the commands of docs/helm.md. All members share one node. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { CertificateFolder } from '../support/certificates.ts';
import { readSteps } from '../support/migration-guide.ts';
import { ETCD, lacks, program } from '../support/needs.ts';
import { etcdToolPath } from '../support/real-etcd.ts';
import { releaseCommit } from '../support/released-quorate.ts';
import { Namespace, OPEN, SMALL, startChartCluster } from './support/chart-cluster.ts';
import { apply, docker, eventually, kubectl, KIND, REPO, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { CONTROL_PLANE, KindCluster } from './support/kind-cluster.ts';
import { SteadyWrites } from './support/steady-writes.ts';

const CHART = 'deploy/helm/quorate';
const STEPS = readSteps('helm.md', 'restore.md');
const TLS_SECTION = readFileSync(join(REPO, 'docs/helm.md'), 'utf8').split('### TLS')[1]!;
const RESTARTS = Number(process.env['RESTARTS'] ?? 10);
const PODS = ['quorate-0', 'quorate-1', 'quorate-2'];
const FROM_OUTSIDE = '--set networkPolicy.clients=anyone';
const BACKUP_VOLUME = {
  extraVolumes: [{ name: 'backup', hostPath: { path: '/var/backup' } }],
  extraVolumeMounts: [{ name: 'backup', mountPath: '/backup' }],
};

/** Runs a step of the page. `more` is appended to its last command. */
const follow = (step: string, more = ''): Promise<string> =>
  run('bash', ['-euc', `${STEPS.get(step)!.trim()} ${more}`]);

const app = new Namespace('my-app');
const inApp = (...args: readonly string[]): Promise<string> => app.kubectl(...args);
const upgrade = (release: string, values: object, ...more: readonly string[]): Promise<string> =>
  run(
    'helm',
    ['upgrade', release, CHART, '-n', 'my-app', '--reuse-values', '--values=-', ...more],
    JSON.stringify(values),
  );
const install = (release: string, values: object): Promise<string> =>
  upgrade(release, { ...SMALL, ...OPEN, ...values }, '--install', '--wait', '--timeout=10m');
const uninstall = (release: string): Promise<string> => run('helm', ['uninstall', release, '-n', 'my-app']);
const loseVolumes = (...pods: readonly string[]): Promise<string> =>
  inApp('delete', ...pods.map((pod) => `pvc/data-${pod}`), ...pods.map((pod) => `pod/${pod}`));
const etcdctl = (flags: readonly string[], ...args: readonly string[]): Promise<string> =>
  eventually(() => run(etcdToolPath('etcdctl'), [...flags, ...args]), 60_000);

describe.skipIf(lacks(KIND, program('helm'), ETCD))('the Helm chart on Kind', { timeout: 2 * STEP_TIMEOUT_MS }, () => {
  const folder = new CertificateFolder();
  let tls: Record<'cacert' | 'cert' | 'key', string>;
  let endpoint: string;
  const secure = (...args: readonly string[]): Promise<string> =>
    etcdctl([`--endpoints=${endpoint}`, ...Object.entries(tls).map(([flag, path]) => `--${flag}=${path}`)], ...args);
  const plain = async (release: string, ...args: readonly string[]): Promise<string> =>
    etcdctl([`--endpoints=${await app.endpointOf(release)}`], ...args);

  beforeAll(async () => {
    await startChartCluster();
    await docker('exec', CONTROL_PLANE, 'install', '-d', '-o', '65532', '/var/backup');
    await kubectl('create', 'namespace', 'my-app');
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    folder.remove();
    await KindCluster.stop();
  }, STEP_TIMEOUT_MS);

  test('three members with the documented certificate names form a cluster over TLS', async () => {
    const names = [...TLS_SECTION.matchAll(/^\| (`.*?`) +\|/gm)].flatMap(([, cell]) =>
      cell!.replaceAll('`', '').split(', '),
    );
    const authority = await folder.authority('ca');
    const createSecret = async (hosts: readonly string[]): Promise<void> => {
      const { cert, key, certFile, keyFile } = await authority.issue('quorate', { hosts });
      const stringData = { 'ca.crt': authority.cert, 'tls.crt': cert, 'tls.key': key };
      await apply([{ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'tls' }, stringData }], '-n', 'my-app');
      tls = { cacert: authority.caFile, cert: certFile, key: keyFile };
    };
    await createSecret(names);
    await inApp('create', 'secret', 'generic', 'key', `--from-literal=backup.key=${'k'.repeat(32)}`);
    const backup = { url: 'file:///backup/three', keySecret: 'key' };
    const values = folder.write(
      'values.json',
      JSON.stringify({ ...SMALL, ...BACKUP_VOLUME, backup, tls: { secretName: 'tls' } }),
    );
    await follow('install', `--values ${values} ${FROM_OUTSIDE} --timeout=10m`);
    // The test has no cluster DNS, so it adds the Service's address to the certificate. The pods read it without a restart.
    endpoint = await app.endpointOf('quorate');
    await createSecret([...names, endpoint.split(':')[0]!]);
    for (const pod of PODS) await inApp('annotate', 'pod', pod, 'sync=secret');
    for (let i = 0; i < 10; i++) await eventually(() => secure('put', 'first', 'value'));
    expect((await secure('member', 'list')).split('\n')).toHaveLength(3);
    expect(await inApp('get', 'pdb/quorate', '-o=jsonpath={.status.disruptionsAllowed}')).toBe('1');
    await app.helm(['test', 'quorate', '--logs']);
  });

  test(`an upgrade and ${RESTARTS} rolling restarts lose no write, and fail no request`, async () => {
    const writes = new SteadyWrites(endpoint, tls);
    try {
      await upgrade('quorate', { compactionRetention: '9h' }, '--wait', '--timeout=10m');
      for (let round = 0; round < RESTARTS; round++) {
        await inApp('rollout', 'restart', 'statefulset/quorate');
        await inApp('rollout', 'status', 'statefulset/quorate', '--timeout=10m');
      }
      await writes.stopWriting();
      console.log(`${writes.acknowledged.length} acknowledged puts, ${writes.failures.length} failed requests`);
      for (const failure of writes.failures) console.log(failure);
      expect(writes.acknowledged.length).toBeGreaterThan(10 * RESTARTS);
      expect(await writes.missing('put/')).toEqual([]);
      await expect.poll(() => writes.missing('copy/'), { timeout: 60_000, interval: 1000 }).toEqual([]);
      expect(writes.failures).toEqual([]);
    } finally {
      await writes.stop();
    }
  });

  test('an upgrade refuses to change the member count, disable TLS, or restore while members run', async () => {
    await expect(upgrade('quorate', { members: 5 })).rejects.toThrow('members=5: quorate has 3');
    await expect(upgrade('quorate', { tls: { secretName: '' } })).rejects.toThrow('cannot turn TLS on or off');
    await expect(upgrade('quorate', { stopped: true, restore: { token: 'a' } })).rejects.toThrow('members still run');
  });

  test('a pod that loses its volume rejoins under its old ID', async () => {
    const members = await secure('member', 'list');
    await follow('replace-volume');
    await app.whenLogged('quorate-1', /caught up after losing its log/);
    await app.whenReady('quorate-1');
    expect(await secure('member', 'list')).toBe(members);
  });

  test('pods that all lose their volumes do not bootstrap an empty cluster, and can be restored from the backup', async () => {
    await secure('put', 'last', 'value');
    await loseVolumes(...PODS);
    // A new pod that still reaches a terminating peer joins it, and then waits for a leader.
    for (const pod of PODS) await app.whenLogged(pod, /cannot join the cluster yet|since it started without data/);
    expect(await inApp('get', 'statefulset/quorate', '-o=jsonpath={.status.availableReplicas}')).toBe('0');
    await follow('helm-restore', '--timeout=10m');
    expect(await secure('get', 'last', '--print-value-only')).toBe('value');
  });

  test('a reinstall with an existing backup does not bootstrap an empty cluster, and can restore the backup', async () => {
    await secure('put', 'last', 'newer');
    await sleep(5000);
    await uninstall('quorate');
    await inApp('delete', 'jobs,configmaps,pvc', '--selector=app.kubernetes.io/name=quorate');
    await follow('install', `--values ${folder.dir}/values.json ${FROM_OUTSIDE} --wait=false`);
    for (const pod of PODS) await app.whenLogged(pod, /holds an earlier cluster/);
    await follow('helm-restore', '--timeout=10m');
    const member = `--endpoints=${await app.endpointOf('quorate')}`;
    // The Service has a new address, which the certificate lacks.
    const flags = [member, `--cert=${tls.cert}`, `--key=${tls.key}`, '--insecure-skip-tls-verify'];
    expect(await etcdctl(flags, 'get', 'last', '--print-value-only')).toBe('newer');
    await uninstall('quorate');
  });

  test('the backup of three members is restored to one member in a new namespace', async () => {
    const inMoved = (...args: readonly string[]): Promise<string> => kubectl('-n', 'moved', ...args);
    const values = JSON.stringify({ ...SMALL, ...OPEN, ...BACKUP_VOLUME, members: 1 });
    await run(
      'helm',
      ['install', 'quorate', CHART, '-n', 'moved', '--create-namespace', '--values=-', '--wait'],
      values,
    );
    await inMoved('create', 'secret', 'generic', 'key', `--from-literal=backup.key=${'k'.repeat(32)}`);
    const commands = STEPS.get('helm-restore')!.trim().replaceAll('my-app', 'moved').split('\n');
    commands[2] += ' --set backup.url=file:///backup/three,backup.keySecret=key';
    await run('bash', ['-euc', commands.join('\n')]);
    const address = await inMoved('get', 'service/quorate', '-o=jsonpath={.spec.clusterIP}');
    expect(await etcdctl([`--endpoints=${address}:2379`], 'get', 'last', '--print-value-only')).toBe('newer');
    await run('helm', ['uninstall', 'quorate', '-n', 'moved']);
  });

  test('a single member that loses its volume logs a kubectl command, and starts empty after the operator runs it', async () => {
    await install('alone', { members: 1 });
    await plain('alone', 'put', 'key', 'value');
    await upgrade('alone', { compactionRetention: '9h' }, '--wait', '--timeout=10m');
    expect(await plain('alone', 'get', 'key', '--print-value-only')).toBe('value');
    await loseVolumes('alone-0');
    await run('bash', ['-c', await app.whenLogged('alone-0', /kubectl patch [^\\\n]*$/m)]);
    await inApp('delete', 'pod/alone-0');
    await app.whenReady('alone-0');
    expect(await plain('alone', 'get', 'key')).toBe('');
    await uninstall('alone');
  });

  test("a member without a volume creates its backup's folder only once, and restores the backup in each new pod", async () => {
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    const claims = ['backup', 'wrong'].map((name) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name },
      spec,
    }));
    await apply(claims, '-n', 'my-app');
    const on = (claimName: string): object => ({
      ...BACKUP_VOLUME,
      extraVolumes: [{ name: 'backup', persistentVolumeClaim: { claimName } }],
    });
    const backup = { url: 'file:///backup/small' };
    await install('small', { ...on('backup'), members: 1, persistence: { enabled: false }, backup });
    await plain('small', 'put', 'key', 'value');
    await inApp('delete', 'pod/small-0');
    await app.whenReady('small-0');
    expect(await plain('small', 'get', 'key', '--print-value-only')).toBe('value');
    await app.helm(['test', 'small', '--logs']);
    await upgrade('small', on('wrong'));
    await app.whenLogged('small-0', /mkdir/);
    await upgrade('small', on('backup'), '--wait', '--timeout=10m');
    expect(await plain('small', 'get', 'key', '--print-value-only')).toBe('value');
    await uninstall('small');
  });

  test('five members form a cluster', async () => {
    await install('five', { members: 5 });
    expect((await plain('five', 'member', 'list')).match(/started, five-\d/g)).toHaveLength(5);
    await uninstall('five');
  });

  test.skipIf(lacks(releaseCommit('0.2.0'))).each([
    ['0.2.0', 'ab876f6'],
    ['0.7.0', '4099e082'],
  ])(
    'the API server accepts an upgrade from the manifests of %s to the current manifests or the chart',
    async (_release, commit) => {
      const [byKubectl, byHelm] = [`kubectl-${commit}`, `helm-${commit}`];
      // The API server rejects a changed selector or volume claim. No pod needs to run for that.
      const applyStopped = (text: string, namespace: string) =>
        apply(text.replace(/replicas: \d/, 'replicas: 0'), '-n', namespace);
      for (const namespace of [byKubectl, byHelm]) await kubectl('create', 'namespace', namespace);
      for (const file of ['statefulset', 'disruption', 'without-volume']) {
        const path = `deploy/kubernetes/${file}.yaml`;
        const released = await run('git', ['show', `${commit}:${path}`]);
        for (const namespace of [byKubectl, byHelm]) await applyStopped(released, namespace);
        await applyStopped(readFileSync(join(REPO, path), 'utf8'), byKubectl);
      }
      const args = [
        'install',
        'quorate',
        CHART,
        '-n',
        byHelm,
        '--set=stopped=true,networkPolicy.clients=namespace',
        '--take-ownership',
      ];
      if (!(await run('helm', ['version', '--short'])).startsWith('v3.')) args.push('--force-conflicts');
      await run('helm', args);
      const mountsToken = '-o=jsonpath={.spec.template.spec.automountServiceAccountToken}';
      for (const namespace of [byKubectl, byHelm])
        expect(await kubectl('-n', namespace, 'get', 'statefulset/quorate', mountsToken)).toBe('true');
    },
  );
});
