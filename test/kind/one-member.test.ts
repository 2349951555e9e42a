/** A Kind cluster on one member. CI runs this scenario. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lacks } from '../support/needs.ts';
import { RawClient } from '../support/raw-client.ts';
import { text } from '../support/values.ts';
import { addressOf, apply, docker, eventually, kubectl, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { expectComplianceUnderKills, SHORT_INTERVALS } from './support/compliance.ts';
import { API_SERVER_FILES, CONTROL_PLANE, KindCluster, kindUp } from './support/kind-cluster.ts';

const ENCRYPTION = JSON.stringify({
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [
    {
      resources: ['secrets'],
      providers: [{ aescbc: { keys: [{ name: 'test', secret: randomBytes(32).toString('base64') }] } }],
    },
  ],
});

const WEB_SERVER = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: web }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: web, labels: { app: web } }
spec:
  containers:
    - name: web
      image: busybox:1.36
      command: [sh, -c, 'echo hello >/data/index.html && httpd -f -p 8080 -h /data']
      volumeMounts: [{ name: data, mountPath: /data }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: web } }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: 8080 }] }
`;

describe.skipIf(lacks(KIND))('Kind on one member', { timeout: STEP_TIMEOUT_MS }, () => {
  let cluster: KindCluster;

  beforeAll(async () => {
    cluster = await KindCluster.start({
      flags: ['--backup-to=file:///var/lib/quorate/backup'],
      apiServerFlags: { ...SHORT_INTERVALS, 'encryption-provider-config': `${API_SERVER_FILES}/encryption.json` },
      apiServerFiles: { 'encryption.json': ENCRYPTION },
    });
  }, STEP_TIMEOUT_MS);

  afterAll(() => KindCluster.stop(), STEP_TIMEOUT_MS);

  test("the member stores an encrypted Secret and writes a backup, as requested by kind-up's --config and member flags", async () => {
    const member = cluster.members[0]!;
    await kubectl('create', 'secret', 'generic', 'probe', '--from-literal=password=plain');
    const client = new RawClient(`${await addressOf(member)}:2379`);
    const { kvs } = await client.range({ key: '/registry/secrets/default/probe' });
    client.close();
    expect(text(kvs[0]!.value)).toMatch(/^k8s:enc:aescbc:v1:test:/);
    await eventually(() => docker('exec', member, 'quorate', 'backups', 'file:///var/lib/quorate/backup'), 60_000);
  });

  test('a pod with a volume responds under the DNS name of its Service', async () => {
    await cluster.addVolumes(1);
    await apply(WEB_SERVER);
    const fetch = ['run', 'client', '--image=busybox:1.36', '--restart=OnFailure', '--', 'sh', '-c'];
    await kubectl(...fetch, 'until wget -q -O - http://web.default.svc.cluster.local; do sleep 1; done');
    await kubectl('wait', 'pod/client', '--for=jsonpath={.status.phase}=Succeeded', '--timeout=6m');
    expect(await kubectl('logs', '--tail=1', 'client')).toBe('hello');
  });

  test.each([['--members', '3'], ['--tls']])(
    'kind-up %s refuses an existing cluster that was created with other options',
    async (...options) => {
      await expect(kindUp(['--image', cluster.image, ...options])).rejects.toThrow(
        /was created with --members 1 --no-tls.*\n.*scripts\/kind-down/,
      );
      expect(await docker('ps', '--all', '--filter', 'name=-etcd-', '--format', '{{.Names}}')).toBe(cluster.members[0]);
    },
  );

  test('kind-up without options keeps a cluster that has no TLS', async () => {
    expect(await kindUp(['--image', cluster.image])).toContain(CONTROL_PLANE);
    expect(await kubectl('get', 'secret', 'probe', '-o', 'name')).toBe('secret/probe');
  });

  test('the Kubernetes compliance checks pass while the member is repeatedly killed', () =>
    expectComplianceUnderKills(cluster.members));
});
